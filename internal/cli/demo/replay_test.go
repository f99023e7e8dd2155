package demo

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestRefusedMetricsAreUnknown(t *testing.T) {
	t.Parallel()
	broker := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer broker.Close()
	var d demo
	d.http = broker.Listener.Addr().String()
	if counts := d.requests(t.Context()); counts != nil {
		t.Errorf("counts are %v, want unknown", counts)
	}
}
