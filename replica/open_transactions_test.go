package replica

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/commitlog"
	"varve/commitlog/record"
)

// TestHangingTransactionIsTold: the metrics name the transaction that holds a partition back after
// a minute. When its coordinator should have aborted it, the log tells what to do, once. Both end
// with the transaction.
func TestHangingTransactionIsTold(t *testing.T) {
	m, _, id := start(t, &ledger{})
	var told strings.Builder
	m.cfg.Logger = slog.New(slog.NewTextHandler(&told, nil))
	m.Apply(image(id, 1, uuid.Nil, nil))
	p := leading(t, m, id, 1)
	watch := newOpenTransactions(m)
	registry := prometheus.NewRegistry()
	registry.MustRegister(watch)

	b := record.NewBuilder()
	b.Transactional = true
	b.ProducerID = 7
	b.ProducerEpoch = 0
	b.BaseSequence = 0
	b.Add(0, nil, []byte("v")) // of 1970: a transaction is not as old as its records
	if _, err := p.Append(b.Build(), 1, time.Now()); err != nil {
		t.Fatal(err)
	}

	now := time.Now()
	watch.update(now)
	wantSeries(t, registry, "a transaction that has begun", 0, 0)
	watch.update(now.Add(19 * time.Minute))
	if told.Len() > 0 {
		t.Errorf("told too early: %s", told.String())
	}
	watch.update(now.Add(21 * time.Minute))
	watch.update(now.Add(22 * time.Minute))
	n := strings.Count(told.String(), "a transaction hangs")
	if n != 1 || !strings.Contains(told.String(), "producer=7") {
		t.Errorf("told %d times: %s", n, told.String())
	}

	watch.mu.Lock()
	for key, open := range watch.mu.oldest {
		open.seen = open.seen.Add(-22 * time.Minute)
		watch.mu.oldest[key] = open
	}
	watch.mu.Unlock()
	wantSeries(t, registry, "a transaction that hangs", 1, 1)

	if _, err := p.AppendMarker(7, 0, false, record.Marker{}, commitlog.MarkerOrder{}, time.Now()); err != nil {
		t.Fatal(err)
	}
	watch.update(now.Add(23 * time.Minute))
	wantSeries(t, registry, "its end", 0, 0)
}

// wantSeries checks how many transactions the metrics name, and how many partitions hang.
func wantSeries(t *testing.T, r *prometheus.Registry, what string, named int, hanging float64) {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, f := range families {
		switch f.GetName() {
		case "varve_replica_open_transaction_seconds":
			found = len(f.GetMetric())
		case "kafka_server_replicamanager_partitionswithlatetransactionscount":
			if got := f.GetMetric()[0].GetGauge().GetValue(); got != hanging {
				t.Errorf("%s: %v partitions hang, want %v", what, got, hanging)
			}
		}
	}
	if found != named {
		t.Errorf("%s: the metrics name %d transactions, want %d", what, found, named)
	}
}
