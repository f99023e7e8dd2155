//go:build e2e

package mirror

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/diskspace"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
)

func TestASecureTarget(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	dir, source := t.TempDir(), side{t, testcluster.New(t).Bootstrap()}
	target := side{t, testcluster.StartDev(t, dir, "--secure", "--source", "prod="+source.addr).Addr}
	as := func(user string) string {
		return " --command-config " + filepath.Join(dir, "data/secure", user, "client.properties")
	}
	source.says("topic create orders", "")
	source.put("orders", "a b")
	source.commit("billing", "orders", 1)

	target.refuses("mirror create prod"+as("alice"), "(?i)alter")
	target.says("mirror create prod"+as("admin"), "orders")
	target.awaits(true, "group describe billing"+as("admin"), `orders +0 +1 `)
	target.refuses("mirror failover prod --all --no-confirm"+as("alice"), "(?i)alter")
	target.says("mirror promote prod orders --quiet-for 0s"+as("admin"), "promoted")
}

func TestConsoleMetricsAndStatus(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	r := newRig(t, testcluster.New(t).Broker(1))
	r.follow("")
	producer := r.source.client(kgo.TransactionalID("till"), kgo.TransactionTimeout(10*time.Minute))
	r.must(nil, producer.BeginTransaction())
	old := &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-time.Hour)}
	r.must(producer.ProduceSync(t.Context(), old).First())
	r.awaits(true, "cluster status", "a transaction is open.*of the mirror's source")

	for path, want := range map[string]string{"/console/mirrors": `Lag over time.*orders</a><td>following`,
		"/metrics": `varve_mirror_headroom_seconds{[^}]*topic="orders"} 604`} {
		testcluster.Eventually(t, 2*patience, func() error {
			resp, err := http.Get("http://" + r.Broker(1).HTTP + path)
			r.must(nil, err)
			defer resp.Body.Close()
			if page, err := io.ReadAll(resp.Body); !regexp.MustCompile("(?s)" + want).Match(page) {
				return fmt.Errorf("%s lacks %s: %v\n%.3000s", path, want, err, page)
			}
			return nil
		})
	}
}

func TestTheSourcesNearestReplicaServes(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	source := testcluster.New(t, testcluster.Brokers(2), testcluster.SetBroker(1, "broker.rack", "far"),
		testcluster.SetBroker(2, "broker.rack", "near"),
		testcluster.Set("replica.selector.class", "org.apache.kafka.common.replica.RackAwareReplicaSelector"))
	r := newRig(t, source.Broker(1), testcluster.Set("broker.rack", "near"))
	r.must(r.source.client().Request(t.Context(), &kmsg.CreateTopicsRequest{TimeoutMillis: 30_000,
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "orders", NumPartitions: -1, ReplicationFactor: -1,
			ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}}}}))
	r.source.put("orders", "a")
	r.says("mirror create prod", "")
	r.has("orders", "0:a")
	if source.Broker(2).Metric(t, "kafka_server_brokertopicmetrics_bytesout_total") == 0 {
		t.Error("the follower has sent nothing")
	}
	source.Broker(2).Kill(t)
	r.source.put("orders", "b")
	r.has("orders", "0:a 1:b")
}

// The mirror owes the throttle of a filling disk for its bytes, as a producer does.
func TestAFillingDiskPausesFetching(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	r := newRig(t, testcluster.New(t).Broker(1), inprocess.Run(), testcluster.ManualJobs())
	r.source.says("topic create orders", "")
	r.source.put("orders", "a")
	disk, before := diskspace.Of(r.LogDir(1)), time.Now()
	disk.SetStatus(diskspace.Status{Rate: 1})
	r.says("mirror create prod", "")
	r.eventually(func() error {
		r.RunJobs(t, "mirror-fetch")
		return r.try(true, "mirror status", "orders +following +0 ")
	})
	if disk.Charge(0, before) == 0 {
		t.Error("it does not pause")
	}
}
