//go:build e2e

package clients

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// TestAPartitionMovesToAnotherDisk: kafka-reassign-partitions moves every replica of a partition to
// the other log directory of its broker, and back, while records are produced and consumed. Nobody
// sees an error, and every record is read once and in order.
func TestAPartitionMovesToAnotherDisk(t *testing.T) {
	testenv.All(t)
	for _, brokers := range []int{1, 3} {
		t.Run(fmt.Sprint(brokers, " brokers"), func(t *testing.T) { movesToAnotherDisk(t, brokers) })
	}
}

func movesToAnotherDisk(t *testing.T, brokers int) {
	dir := t.TempDir()
	var options []testcluster.ClusterOption
	disks := make([][2]string, brokers)
	replicas := make([]string, brokers)
	for i := range disks {
		for j, name := range []string{"a", "b"} {
			disks[i][j] = filepath.Join(dir, fmt.Sprint("disks-of-", i+1), name)
			if err := os.MkdirAll(disks[i][j], 0o755); err != nil {
				t.Fatal(err)
			}
		}
		options = append(options, testcluster.SetBroker(i+1, "log.dirs", disks[i][0]+","+disks[i][1]))
		replicas[i] = fmt.Sprint(i + 1)
	}
	c := testcluster.StartCluster(t, dir, brokers, options...)
	segments := "1048576"
	makeTopic(t, c.Bootstrap(), "orders", 1, map[string]*string{"segment.bytes": &segments})
	franzProduce(t, c.Bootstrap(), "orders", "none", values(0, 40_000, "before"))
	traffic := startTraffic(t, c.Bootstrap())

	for _, disk := range []int{1, 0} {
		var dirs []string
		for i := range disks {
			dirs = append(dirs, fmt.Sprintf("%q", disks[i][disk]))
		}
		plan := filepath.Join(t.TempDir(), "plan.json")
		text := fmt.Sprintf(
			`{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[%s],"log_dirs":[%s]}]}`,
			strings.Join(replicas, ","), strings.Join(dirs, ","))
		if err := os.WriteFile(plan, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		reassign := []string{"--bootstrap-server", c.Bootstrap(), "--reassignment-json-file", plan}
		java(t, "", tools+"reassign.ReassignPartitionsCommand", append(reassign, "--execute")...)
		testcluster.Eventually(t, time.Minute, func() error { return inDirectories(t, c.Bootstrap(), disks, disk) })
		has(t, java(t, "", tools+"reassign.ReassignPartitionsCommand", append(reassign, "--verify")...),
			"Reassignment of replica orders-0-1 completed successfully")
	}
	traffic.end()
}

// inDirectories returns nil when every replica is in the directory disk of its broker, and none is
// on its way.
func inDirectories(t *testing.T, addr string, disks [][2]string, disk int) error {
	t.Helper()
	cl := franz(t, addr)
	defer cl.Close()
	all, err := kadm.NewClient(cl).DescribeAllLogDirs(t.Context(), kadm.TopicsSet{"orders": {0: {}}})
	if err != nil {
		return err
	}
	for i := range disks {
		dirs := all[int32(i+1)]
		found, there := dirs[disks[i][disk]].Topics.Lookup("orders", 0)
		_, elsewhere := dirs[disks[i][1-disk]].Topics.Lookup("orders", 0)
		if !there || found.IsFuture || elsewhere {
			return fmt.Errorf("broker %d: in %s: %t, in the other directory: %t", i+1, disks[i][disk], there, elsewhere)
		}
	}
	return nil
}

// traffic is a producer and a consumer of the topic orders, which run until the producer is told to
// stop and the consumer has read its last record.
type traffic struct {
	stop context.CancelFunc
	ends sync.WaitGroup
}

const lastOrder = "the last order"

func startTraffic(t *testing.T, addr string) *traffic {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	x := &traffic{stop: stop}
	producer := franz(t, addr, kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0))
	consumer := franz(t, addr, kgo.ConsumeTopics("orders"))
	x.ends.Go(func() {
		defer producer.Close()
		for n, value := 0, ""; value != lastOrder; n++ {
			value = fmt.Sprint("order ", n)
			if ctx.Err() != nil {
				value = lastOrder
			}
			if err := producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
				t.Errorf("%s: %v", value, err)
			}
		}
	})
	x.ends.Go(func() {
		defer consumer.Close()
		readOrders(t, consumer)
	})
	return x
}

// readOrders reads from the first offset to the last order, and fails if one is missing, comes
// twice or in another place.
func readOrders(t *testing.T, consumer *kgo.Client) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	next := int64(0)
	orders := 0

	for {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Errorf("reading at offset %d: %v", next, err)
			return
		}
		for _, r := range fetches.Records() {
			value := string(r.Value)
			if r.Offset != next || strings.HasPrefix(value, "order") && value != fmt.Sprint("order ", orders) {
				t.Errorf("offset %d has %q, want offset %d and order %d", r.Offset, value, next, orders)
				return
			}
			next++
			if strings.HasPrefix(value, "order") {
				orders++
			}
			if value == lastOrder {
				t.Logf("%d orders came meanwhile", orders)
				return
			}
		}
	}
}

// end waits until the consumer has everything.
func (x *traffic) end() {
	x.stop()
	x.ends.Wait()
}
