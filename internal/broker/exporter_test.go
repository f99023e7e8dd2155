package broker_test

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testwait"
)

// startScraped runs a broker until the test ends, and returns it and a transactional
// producer for it.
func startScraped(t *testing.T) (*testcluster.Broker, *kgo.Client) {
	b := testcluster.New(t, inprocess.Run(), testcluster.Set("varve.metrics.lag.interval.ms", "100")).Broker(1)
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr), kgo.TransactionalID("till"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return b, client
}

// gaugesByGroup scrapes a metric whose first label is the group.
func gaugesByGroup(t *testing.T, b *testcluster.Broker, name string) map[string]float64 {
	values := map[string]float64{}
	series := regexp.MustCompile(`(?m)^` + name + `\{\w+="([^"]*)".* (\S+)$`)
	for _, m := range series.FindAllStringSubmatch(b.Metrics(t), -1) {
		value, err := strconv.ParseFloat(m[2], 64)
		if err != nil {
			t.Fatal(err)
		}
		values[m[1]] = value
	}
	return values
}

// TestTheLagInSecondsPassesOverMarkers: a group that has read a transaction stands before its
// marker. It lags by the age of the next record, if there is one.
func TestTheLagInSecondsPassesOverMarkers(t *testing.T) {
	t.Parallel()
	b, client := startScraped(t)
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
		lag := gaugesByGroup(t, b, "kafka_consumergroup_lag")
		seconds = gaugesByGroup(t, b, "varve_group_lag_seconds")
		return len(lag) == 5 && len(seconds) == 5 && lag["new"] == 4 && lag["done"] == 1
	})
	if int(seconds["new"]/3600) != 3 || int(seconds["halfway"]/3600) != 1 || seconds["done"] != 0 {
		t.Errorf("lag in seconds: %v", seconds)
	}
}
