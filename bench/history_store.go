package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"time"

	"varve/internal/test/aged"
)

// A simulatedStore serves an aged.Store on loopback, with a latency.
type simulatedStore struct {
	server   *httptest.Server
	objects  *aged.Store
	latency  atomic.Int64 // ns before each answer
	requests requestCount

	checkpoints     atomic.Int64 // how many were written
	checkpointBytes atomic.Int64
}

func startSimulatedStore() *simulatedStore {
	s := &simulatedStore{objects: aged.NewStore("")}
	s.server = httptest.NewServer(s)
	return s
}

// url returns varve.bucket.url, which needs the credentials of storeEnv.
func (s *simulatedStore) url() string { return "s3://varve?region=us-east-1&endpoint=" + s.server.URL }

// storeEnv has credentials, of which the store takes any. With them the SDK looks for no others.
var storeEnv = []string{"AWS_ACCESS_KEY_ID=bench", "AWS_SECRET_ACCESS_KEY=bench", "AWS_EC2_METADATA_DISABLED=true"}

func (s *simulatedStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.requests.note(r)
	time.Sleep(time.Duration(s.latency.Load()))

	s.objects.ServeHTTP(w, r)

	key := strings.TrimPrefix(r.URL.Path, "/varve/")
	if r.Method == http.MethodPut && strings.HasPrefix(key, "backup") {
		s.checkpointBytes.Add(r.ContentLength)
	}

	// The index is the last object of a checkpoint.
	if r.Method == http.MethodPut && strings.HasPrefix(key, "backup/") {
		s.checkpoints.Add(1)
	}
}

// A requestCount counts the requests about segments, in the classes by which Amazon S3 bills them.
type requestCount struct {
	puts atomic.Int64 // PUT and POST
	gets atomic.Int64 // GET and HEAD
}

func (c *requestCount) note(r *http.Request) {
	if !strings.HasSuffix(r.URL.Path, ".log") && !strings.HasSuffix(r.URL.Path, ".idx") {
		return
	}
	switch r.Method {
	case http.MethodPut, http.MethodPost:
		c.puts.Add(1)
	case http.MethodGet, http.MethodHead:
		c.gets.Add(1)
	}
}
