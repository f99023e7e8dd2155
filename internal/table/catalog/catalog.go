// Package catalog serves the tables as a read-only Iceberg REST catalog.
package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"varve/internal/admin"
	"varve/internal/base/memory"
	"varve/internal/httpapi"
	"varve/internal/table"
	"varve/internal/table/credentials"
	"varve/internal/table/work"
	"varve/metadata"
	"varve/tiering"
)

const (
	root           = httpapi.CatalogRoot + "v1"
	requestTimeout = 30 * time.Second
	loadBytes      = 1 << 20 // reserved for a metadata file and its copy in the response, before the size is known
)

// Config has what the catalog needs of its broker. All fields are required.
type Config struct {
	Auth     *httpapi.Authenticator
	Issuer   *credentials.Issuer
	Image    func() *metadata.Image
	Topics   func() []work.Topic // those with a table
	Store    table.Store
	Queries  *semaphore.Weighted // held during each call of Store, so that readers cannot take all its connections
	Memory   *memory.Pool
	Bucket   tiering.Bucket
	Location func() string // s3://BUCKET/PREFIX/
	Log      *slog.Logger
	// Discard starts the repair of missing or damaged objects.
	Discard func(context.Context, *table.Table, ...table.File) error
}

type catalog struct {
	Config
	warnings rate.Sometimes
}

// A request is authenticated.
type request struct {
	*http.Request
	user     *admin.User
	identity credentials.Identity
	reserved *int64 // bytes of Memory, held until the response is sent
}

// A route returns what becomes the JSON body.
type route func(context.Context, request) (any, error)

type object = map[string]any

// An apiError is the specification's ErrorModel.
type apiError struct {
	Code    int    `json:"code"`
	Type    string `json:"type"`
	Message string `json:"message"`
}

func (e *apiError) Error() string { return e.Message }

var errorTypes = map[int]string{http.StatusUnauthorized: "NotAuthorizedException",
	http.StatusForbidden: "ForbiddenException", http.StatusNotFound: "NotFoundException",
	http.StatusServiceUnavailable: "ServiceUnavailableException"}

func newError(status int, message string) *apiError {
	return &apiError{status, errorTypes[status], message}
}

// New returns the handler of the requests below httpapi.CatalogRoot.
func New(cfg Config) http.Handler {
	c := &catalog{Config: cfg, warnings: rate.Sometimes{Interval: time.Minute}}
	mux := http.NewServeMux()
	var endpoints []string
	add := func(methods, path string, serve route) {
		mux.Handle("GET "+root+path, c.handler(serve))
		for method := range strings.FieldsSeq(methods) {
			endpoints = append(endpoints, method+" /v1/{prefix}"+path)
		}
	}
	add("GET", "/namespaces", c.listNamespaces)
	add("GET HEAD", "/namespaces/{namespace}", loadNamespace)
	add("GET", "/namespaces/{namespace}/tables", c.listTables)
	add("GET HEAD", "/namespaces/{namespace}/tables/{table}", c.loadTable)
	add("GET", "/namespaces/{namespace}/tables/{table}/credentials", c.loadCredentials)
	add("", "/config", func(context.Context, request) (any, error) {
		return object{"defaults": object{}, "overrides": object{}, "endpoints": endpoints}, nil
	})
	mux.HandleFunc("POST "+root+"/oauth/tokens", c.serveToken)
	mux.Handle(httpapi.CatalogRoot, c.handler(unknownRoute))
	return mux
}

// Disabled returns a handler that refuses every request with a reason.
func Disabled(why string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		respond(w, http.StatusForbidden, object{"error": newError(http.StatusForbidden, why)})
	})
}

func unknownRoute(_ context.Context, r request) (any, error) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return nil, newError(http.StatusNotFound, "The catalog has no such route. Its URI ends with /iceberg.")
	}
	return nil, newError(http.StatusForbidden, "The catalog is read-only. Produce to a topic to add rows to its table.")
}

func (c *catalog) handler(serve route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		var body any
		req, err := c.authenticate(ctx, r, loginOf(r))
		if err == nil {
			req.reserved = new(int64)
			defer func() { c.Memory.Release(*req.reserved) }()
			body, err = serve(ctx, req)
		}
		switch {
		case err != nil:
			e := c.publicError(err)
			respond(w, e.Code, object{"error": e})
		case r.Method == http.MethodHead:
			w.WriteHeader(http.StatusNoContent)
		default:
			respond(w, http.StatusOK, body)
		}
	})
}

// publicError keeps the addresses of Postgres and the bucket from clients.
func (c *catalog) publicError(err error) *apiError {
	if known, is := errors.AsType[*apiError](err); is {
		return known
	}
	if !errors.Is(err, context.Canceled) {
		c.warnings.Do(func() { c.Log.Warn("the catalog cannot load a table", "error", err) })
	}
	return newError(http.StatusServiceUnavailable, "Postgres or the bucket is unavailable: retry. The broker's log "+
		"has the cause.")
}

func respond(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails if the client has gone
}
