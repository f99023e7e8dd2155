package server

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/metriclabel"
	"varve/internal/config"
)

// byLabel returns the series of a counter, by the value of their first label.
func byLabel(t *testing.T, reg *prometheus.Registry, name string) map[string]float64 {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.Metric {
			if family.GetName() == name {
				values[m.Label[0].GetValue()] = m.Counter.GetValue()
			}
		}
	}
	return values
}

// TestAClientWithManyNamesGetsFewSeries: the names that fit have their own series, however odd they
// are. All requests count for the principal.
func TestAClientWithManyNamesGetsFewSeries(t *testing.T) {
	reg := prometheus.NewRegistry()
	settings := newBroker(t, map[string]string{"varve.metrics.max.clients": "3"})
	_, addr := startServer(t, Config{Registerer: reg, Broker: func() *config.Broker { return settings }})

	long := strings.Repeat("x", 30_000)
	names := []string{"billing", "billing", "\xff", unnamed, long}
	for i := range 100 {
		names = append(names, fmt.Sprint("random-", i))
	}
	p := dial(t, addr)
	req := kmsg.NewPtrApiVersionsRequest()
	sent := 0
	for _, name := range append(names, "billing") {
		frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(name)).AppendRequest(nil, req, 1)
		sent += len(frame)
		p.write(frame)
		p.frame()
	}

	want := map[string]float64{"billing": 3, metriclabel.Of("\xff"): 1, metriclabel.Of(long): 1, unnamed: 101}
	if got := byLabel(t, reg, "varve_server_client_requests_total"); !maps.Equal(got, want) {
		t.Errorf("requests by client id: %v", got)
	}
	if got := byLabel(t, reg, "varve_server_principal_request_bytes_total"); got["User:ANONYMOUS"] != float64(sent) {
		t.Errorf("bytes by principal: %v, want %d", got, sent)
	}
	if got := byLabel(t, reg, "kafka_network_requestmetrics_requests_total"); got["ApiVersions"] != 106 {
		t.Errorf("requests by API: %v", got)
	}
}

// TestANameKeepsItsPlaceWhileItIsConnected, and for a while after that.
func TestANameKeepsItsPlaceWhileItIsConnected(t *testing.T) {
	all := newTallies("client", "client_id", "client id")
	now := time.Now()
	all.release(all.acquire("first", 1, now), now)
	first := all.acquire("first", 1, now)

	now = now.Add(time.Hour)
	if got := all.acquire("second", 1, now); got.label != unnamed {
		t.Error("a name that is connected has lost its place")
	}
	all.release(first, now)
	if got := all.acquire("second", 1, now.Add(time.Second)); got.label != unnamed {
		t.Error("a name has lost its place before Prometheus could read its counts")
	}
	if got := all.acquire("second", 1, now.Add(keptFor)); got.label != "second" || len(all.mu.byLabel) != 2 {
		t.Errorf("a new name counts as %s, among %d", got.label, len(all.mu.byLabel))
	}
}

func TestCountingARequestTakesNoMemoryAndNoLock(t *testing.T) {
	s, _ := startServer(t, Config{})
	c := &conn{server: s, clientID: "billing", caller: &caller{principal: anonymous}}
	x := &exchange{api: registry[int16(kmsg.Fetch)], version: 12, request: &request{Request: kmsg.NewPtrFetchRequest()}}
	c.countRequest(x, 100)

	s.metrics.clients.mu.Lock()
	defer s.metrics.clients.mu.Unlock()
	if n := testing.AllocsPerRun(100, func() { c.countRequest(x, 100); x.account.sent(100) }); n != 0 {
		t.Errorf("%v allocations for each request", n)
	}
}

func TestStrangersGetNoSeries(t *testing.T) {
	s, _ := startServer(t, Config{})
	c := &conn{server: s, clientID: "stranger", caller: &caller{principal: anonymous}, login: &login{}}
	if c.currentAccount() != nil {
		t.Error("a client that has not logged in takes a place")
	}
}
