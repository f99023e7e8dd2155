// Package rest serves a registry.Service by Confluent's REST API. The Service authorizes and audits.
package rest

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/base/memory"
	"varve/internal/httpapi"
	"varve/internal/protocol"
	"varve/internal/registry"
	"varve/internal/registry/catalog"
)

const (
	requestTimeout = 25 * time.Second // of a request's work, with all its waiting
	readTimeout    = 10 * time.Second // of a body
	writeTimeout   = time.Minute      // of a response

	// maxScans limits the requests that hold a list of all subjects or versions.
	maxScans = 4
)

var errBusy = catalog.Errorf(catalog.Unavailable, "This broker is busy: retry, or ask another broker")

// Config of a handler.
type Config struct {
	Service    *registry.Service
	Auth       *httpapi.Authenticator
	ClusterID  string                // as Kafka clients see it
	Memory     *memory.Pool          // for request bodies; nil: no limit
	Registerer prometheus.Registerer // may be nil
}

type handler struct {
	Config
	trusted   registry.Caller // of all requests; nil: Auth says
	scans     chan struct{}   // a semaphore
	requests  *prometheus.CounterVec
	durations *prometheus.HistogramVec
}

// NewHandler returns the API, for the root of a port.
func NewHandler(cfg Config) http.Handler {
	f := promauto.With(cfg.Registerer)
	return &handler{Config: cfg, scans: make(chan struct{}, maxScans),
		requests: f.NewCounterVec(prometheus.CounterOpts{Name: "varve_registry_requests_total",
			Help: "Requests to the schema registry's REST API, by HTTP status."}, []string{"route", "status"}),
		durations: f.NewHistogramVec(prometheus.HistogramOpts{Name: "varve_registry_request_duration_seconds",
			Help:    "Time from a request to the schema registry until its response is written.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 4, 9)}, []string{"route"})}
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, raw *http.Request) {
	began := time.Now()
	w.Header().Set(protocol.ClusterIDHeader, h.ClusterID)
	ctx, cancel := context.WithTimeout(raw.Context(), requestTimeout)
	defer cancel()
	r := &request{handler: h, raw: raw, w: w}
	defer r.release()
	if raw.ContentLength != 0 { // net/http drains a body that no route reads
		r.setReadDeadline(began.Add(requestTimeout))
	}

	route := r.match()
	result, err := r.serve(ctx, route)
	status := http.StatusOK
	if err != nil {
		body, is := errors.AsType[*catalog.Error](err)
		if !is {
			body = &catalog.Error{Code: httpapi.StatusOf(err), Message: err.Error()}
		}
		result, status = body, body.Status()
	} else if result == nil {
		status = http.StatusNoContent
	}
	r.respond(status, result)

	h.requests.WithLabelValues(route.name, strconv.Itoa(status)).Inc()
	h.durations.WithLabelValues(route.name).Observe(time.Since(began).Seconds())
}

func (r *request) serve(ctx context.Context, to route) (result any, err error) {
	if r.trusted != nil {
		r.caller = r.trusted
	} else if r.caller, err = r.Auth.Authenticate(ctx, r.raw, to.name); err != nil {
		return nil, err
	}
	if err := r.parseParameters(); err != nil {
		return nil, err
	}
	return to.handle(r, ctx)
}
