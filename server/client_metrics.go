package server

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/lru"
	"varve/internal/base/metriclabel"
)

// keptFor is how long a name without connections keeps its series when another name wants the
// place. By then Prometheus has read its last counts.
const keptFor = 2 * time.Minute

// A tally counts the traffic of one client id, or of one principal.
type tally struct {
	label                       string
	requests, inBytes, outBytes atomic.Int64
	connections                 int // guarded by tallies.mu
}

// tallies are those of a bounded number of names. All other names share one tally. tallies are a
// prometheus.Collector, and safe for concurrent use.
type tallies struct {
	requests, inBytes, outBytes, connections *prometheus.Desc

	mu struct {
		sync.Mutex
		byLabel map[string]*tally           // has the one that is shared, too
		unused  lru.List[*tally, time.Time] // since when they have no connections
	}
}

// newTallies returns tallies whose metrics have kind in their names, and whose help calls it what.
func newTallies(kind, label, what string) *tallies {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("varve_server_"+kind+"_"+name, help+", by "+what+".", []string{label}, nil)
	}
	t := &tallies{
		requests:    desc("requests_total", "Requests received"),
		inBytes:     desc("request_bytes_total", "Bytes of requests received"),
		outBytes:    desc("response_bytes_total", "Bytes of answers sent"),
		connections: desc("connections", "Open connections that have sent a request"),
	}
	t.mu.byLabel = map[string]*tally{unnamed: {label: unnamed}}
	return t
}

// acquire returns the tally for a connection with that name, which has to release it. Up to limit
// names have a tally of their own.
func (t *tallies) acquire(name string, limit int, now time.Time) *tally {
	label := metriclabel.Of(name)
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.mu.byLabel[label] == nil {
		if t.makePlaceLocked(limit, now) {
			t.mu.byLabel[label] = &tally{label: label}
		} else {
			label = unnamed
		}
	}

	found := t.mu.byLabel[label]
	found.connections++
	t.mu.unused.Remove(found)
	return found
}

// makePlaceLocked returns true if one more name may have a tally. If all places are taken, it drops
// a name that has had no connection for keptFor.
func (t *tallies) makePlaceLocked(limit int, now time.Time) bool {
	if named := len(t.mu.byLabel) - 1; named < limit {
		return true
	}

	oldest, since, found := t.mu.unused.Oldest()
	if !found || now.Sub(since) < keptFor {
		return false
	}
	t.mu.unused.Remove(oldest)
	delete(t.mu.byLabel, oldest.label)
	return true
}

// release ends a connection's use of a tally.
func (t *tallies) release(used *tally, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	used.connections--
	if used.connections == 0 && used.label != unnamed {
		t.mu.unused.Put(used, now, 1)
	}
}

// Describe implements prometheus.Collector.
func (t *tallies) Describe(ch chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{t.requests, t.inBytes, t.outBytes, t.connections} {
		ch <- desc
	}
}

// Collect implements prometheus.Collector.
func (t *tallies) Collect(ch chan<- prometheus.Metric) {
	// New connections need the mutex, and must not wait for the scraper.
	t.mu.Lock()
	connections := make(map[*tally]int, len(t.mu.byLabel))
	for _, one := range t.mu.byLabel {
		connections[one] = one.connections
	}
	t.mu.Unlock()

	for one, open := range connections {
		ch <- prometheus.MustNewConstMetric(t.connections, prometheus.GaugeValue, float64(open), one.label)
		ch <- counterOf(t.requests, &one.requests, one.label)
		ch <- counterOf(t.inBytes, &one.inBytes, one.label)
		ch <- counterOf(t.outBytes, &one.outBytes, one.label)
	}
}

func counterOf(desc *prometheus.Desc, count *atomic.Int64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(count.Load()), labels...)
}

// An account is where the requests of a connection are counted. It does not change. nil: they are
// not counted.
type account struct {
	clientID    string
	caller      *caller
	byClient    *tally
	byPrincipal *tally
}

// currentAccount returns the account for the request that was decoded last. It looks tallies up
// only when the connection's client id or principal has changed.
func (c *conn) currentAccount() *account {
	if a := c.account; a != nil && a.caller == c.caller && a.clientID == c.clientID {
		return a
	}

	// Strangers would take the places of those who can log in.
	if c.login != nil && !c.login.done {
		return nil
	}

	c.closeAccount()
	m := c.server.metrics
	limit := int(c.server.cfg.Broker().MetricsMaxClients)
	now := c.server.now()
	c.account = &account{clientID: c.clientID, caller: c.caller, byClient: m.clients.acquire(c.clientID, limit, now),
		byPrincipal: m.principals.acquire(string(c.caller.principal), limit, now)}
	return c.account
}

// closeAccount releases the connection's tallies, if it has any.
func (c *conn) closeAccount() {
	if c.account == nil {
		return
	}
	now := c.server.now()
	c.server.metrics.clients.release(c.account.byClient, now)
	c.server.metrics.principals.release(c.account.byPrincipal, now)
	c.account = nil
}

// received counts a request. a may be nil.
func (a *account) received(bytes int) {
	if a == nil {
		return
	}
	a.byClient.requests.Add(1)
	a.byClient.inBytes.Add(int64(bytes))
	a.byPrincipal.requests.Add(1)
	a.byPrincipal.inBytes.Add(int64(bytes))
}

// sent counts an answer. a may be nil.
func (a *account) sent(bytes int) {
	if a == nil {
		return
	}
	a.byClient.outBytes.Add(int64(bytes))
	a.byPrincipal.outBytes.Add(int64(bytes))
}
