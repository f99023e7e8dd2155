package server

import (
	"context"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testwait"
	"varve/metadata"
)

// swapHandler replaces the handler of an API for one test.
func swapHandler(t testing.TB, key kmsg.Key, handle func(context.Context, *Server, *request) reply) {
	t.Helper()
	a := registry[int16(key)]
	old := a.handle
	a.handle = handle
	t.Cleanup(func() { a.handle = old })
}

// localRequest is a request of a client on this machine.
func localRequest(req kmsg.Request) *request {
	return &request{Request: req, caller: &caller{clientHost: "127.0.0.1", listener: "PLAINTEXT", principal: anonymous}}
}

// endpointsAt is what a broker tells of its only listener.
func endpointsAt(host string, port int32) []metadata.Endpoint {
	return []metadata.Endpoint{{Listener: metadata.DefaultListener, Host: host, Port: port,
		Security: metadata.Plaintext}}
}

// eventually waits for a condition, up to the deadline of a test.
func eventually(t testing.TB, what string, condition func() bool) {
	t.Helper()
	testwait.Until(t, testTimeout, what, condition)
}

// named is an ApiVersions request of a client that tells its name.
func named() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "varve"
	req.ClientSoftwareVersion = "1.0"
	return req
}

// metric reads a gauge or counter of s.
func metric(t testing.TB, s *Server, name string) float64 {
	t.Helper()
	families, err := s.cfg.Registerer.(*prometheus.Registry).Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			m := f.GetMetric()[0]
			return m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	t.Fatalf("no metric %s", name)
	return 0
}

// pass lets time go by, in a test with a time of its own (package synctest).
func pass(d time.Duration) {
	time.Sleep(d) //lint:allow test-sleep in a bubble it is how time passes
}
