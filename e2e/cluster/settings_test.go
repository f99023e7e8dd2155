//go:build e2e

package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

// TestRemoteRateLimits: at one byte per second, a running broker uploads one segment and downloads
// one. The rest follows when the limit is raised.
func TestRemoteRateLimits(t *testing.T) {
	testenv.CI(t)
	const segments, size = 6, 600 << 10 // one record fills a segment
	c := testcluster.StartCluster(t, t.TempDir(), 1, testcluster.Set("remote.log.manager.task.interval.ms", "50"),
		testcluster.Set("log.retention.check.interval.ms", "50"),
		testcluster.Disable("varve.tier.merge.max.bytes.per.second", "the test counts segments"),
		testcluster.Disable("varve.tier.compression", "the limits count stored bytes"))
	client := connect(t, c.Bootstrap(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(client)

	limit := func(direction, rate string) {
		resp, err := admin.AlterBrokerConfigs(t.Context(),
			[]kadm.AlterConfig{{Name: "remote.log.manager." + direction + ".max.bytes.per.second", Value: &rate}}, 1)
		if err != nil || resp[0].Err != nil {
			t.Fatal(err, resp)
		}
	}
	await := func(metric string, want float64) {
		testcluster.Eventually(t, wait, func() error {
			if got := c.Broker(1).Metric(t, metric); got < want {
				return fmt.Errorf("%s is %v, want %v", metric, got, want)
			}
			return nil
		})
	}
	checkLimited := func(direction string) {
		metric := "varve_tier_" + direction + "_bytes_total"
		await(metric, size)
		testwait.Throughout(t, time.Second, "one segment in "+metric,
			func() bool { return c.Broker(1).Metric(t, metric) < 2*size })
		limit(direction, "1000000000")
		await(metric, segments*size)
	}

	limit("copy", "1")
	limit("fetch", "1")
	settings := map[string]*string{"segment.bytes": new("1048576"), "local.retention.ms": new("1")}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, settings, "t"); err != nil {
		t.Fatal(err)
	}
	for range segments + 1 {
		record := &kgo.Record{Topic: "t", Value: make([]byte, size)}
		if err := client.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	checkLimited("copy")
	await("varve_tier_local_trimmed_segments_total", segments)

	consumer := connect(t, c.Bootstrap(), kgo.ConsumeTopics("t"))
	go func() {
		for t.Context().Err() == nil {
			consumer.PollFetches(t.Context())
		}
	}()
	checkLimited("fetch")
}

// TestSettingWithoutEffectIsLogged: a broker starts with a harmless setting of Kafka's, and names it.
func TestSettingWithoutEffectIsLogged(t *testing.T) {
	testenv.CI(t)
	c := testcluster.StartCluster(t, t.TempDir(), 1, testcluster.Set("num.io.threads", "8"))
	if log := c.Broker(1).LogText(t); strings.Count(log, "a setting has no effect") != 1 ||
		!strings.Contains(log, "num.io.threads") {
		t.Error(log)
	}
}
