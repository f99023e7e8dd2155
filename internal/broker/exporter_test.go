package broker

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/config"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// startScraped runs a broker until the test ends, and returns its metrics and a transactional
// producer for it.
func startScraped(t *testing.T) (prometheus.Gatherer, *kgo.Client) {
	cfg, err := config.NewBroker(map[string]string{"node.id": "1", "listeners": "PLAINTEXT://127.0.0.1:0",
		"varve.http.listen": "127.0.0.1:0", "log.dirs": t.TempDir(), "varve.metadata.url": testpg.URL(t),
		"varve.metrics.lag.interval.ms": "100"})
	if err != nil {
		t.Fatal(err)
	}
	b, err := Start(t.Context(), Config{Settings: cfg})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := b.Stop(); err != nil {
			t.Error(err)
		}
	})

	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr().String()), kgo.TransactionalID("till"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return b.Metrics(), client
}

// gaugesByGroup scrapes a metric whose first label is the group.
func gaugesByGroup(t *testing.T, reg prometheus.Gatherer, name string) map[string]float64 {
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	values := map[string]float64{}
	for _, family := range families {
		for _, m := range family.Metric {
			if family.GetName() == name {
				values[m.Label[0].GetValue()] = m.Gauge.GetValue()
			}
		}
	}
	return values
}

// TestTheLagInSecondsPassesOverMarkers: a group that has read a transaction stands before its
// marker. It lags by the age of the next record, if there is one.
func TestTheLagInSecondsPassesOverMarkers(t *testing.T) {
	t.Parallel()
	reg, client := startScraped(t)
	admin := kadm.NewClient(client)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := admin.CreateTopic(t.Context(), 1, 1, nil, "orders")
	check(err)

	for _, age := range []time.Duration{3 * time.Hour, time.Hour} {
		check(client.BeginTransaction())
		check(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-age)}).FirstErr())
		check(client.EndTransaction(t.Context(), kgo.TryCommit))
	}
	for group, offset := range map[string]int64{"new": 0, "halfway": 1, "done": 3, "odd\xff": 0, "odd\xfe": 0} {
		var offsets kadm.Offsets
		offsets.AddOffset("orders", 0, offset, -1)
		check(admin.CommitAllOffsets(t.Context(), group, offsets))
	}

	var seconds map[string]float64
	testwait.Until(t, time.Minute, "all groups have their lag", func() bool {
		lag := gaugesByGroup(t, reg, "kafka_consumergroup_lag")
		seconds = gaugesByGroup(t, reg, "varve_group_lag_seconds")
		return len(lag) == 5 && len(seconds) == 5 && lag["new"] == 4 && lag["done"] == 1
	})
	if int(seconds["new"]/3600) != 3 || int(seconds["halfway"]/3600) != 1 || seconds["done"] != 0 {
		t.Errorf("lag in seconds: %v", seconds)
	}
}
