//go:build e2e

package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

// smallDisks is three brokers on a tmpfs each. The topics "t" and "idle" have three partitions of three
// replicas, and "sole" has one of one.
type smallDisks struct {
	*testcluster.Cluster
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
}

func startSmallDisks(t *testing.T) *smallDisks {
	// No follower leaves the ISR for its lag.
	c := &smallDisks{t: t, Cluster: testcluster.New(t, testcluster.Brokers(3), testcluster.Stopped(),
		testcluster.Set("replica.lag.time.max.ms", "600000"))}
	for id := 1; id <= 3; id++ {
		c.check(os.MkdirAll(c.LogDir(id), 0o755))
		if err := syscall.Mount("tmpfs", c.LogDir(id), "tmpfs", 0, "size=128m"); err != nil {
			t.Skipf("mounting a small tmpfs needs privileges that this run does not have: %v", err)
		}
		t.Cleanup(func() { _ = syscall.Unmount(c.LogDir(id), syscall.MNT_DETACH) })
	}
	c.StartAll(t)
	t.Cleanup(func() { c.KillAll(t) })
	c.client = connect(t, c.Address(1), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(100*time.Millisecond))
	c.admin = kadm.NewClient(c.client)
	for topic, n := range map[string]int16{"t": 3, "idle": 3, "sole": 1} {
		_, err := c.admin.CreateTopic(t.Context(), int32(n), n,
			map[string]*string{"min.insync.replicas": new("2"), "varve.balance.enable": new("false")}, topic)
		c.check(err)
	}
	return c
}

func (c *smallDisks) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *smallDisks) filler(id int) string { return filepath.Join(c.LogDir(id), "filler") }

// keepFull fills the disk of a broker, and takes what its space budget frees, until release is called.
func (c *smallDisks) keepFull(id int) (release func()) {
	c.t.Helper()
	c.check(fill(c.filler(id)))
	ctx, cancel := context.WithCancel(c.t.Context())
	ended := make(chan error, 1)
	go func() {
		var err error
		for ; ctx.Err() == nil && err == nil; time.Sleep(20 * time.Millisecond) {
			err = fill(c.filler(id))
		}
		ended <- errors.Join(err, os.Remove(c.filler(id)))
	}()
	release = sync.OnceFunc(func() { cancel(); c.check(<-ended) })
	c.t.Cleanup(release) // before the unmount, which uncovers a large disk
	return release
}

// write has a record acknowledged by each partition of "t".
func (c *smallDisks) write() {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), wait)
	defer cancel()
	for p := range int32(3) {
		record := &kgo.Record{Topic: "t", Partition: p, Value: make([]byte, 500<<10)}
		c.check(c.client.ProduceSync(ctx, record).FirstErr())
	}
}

// outOfSync returns an error if a partition of "t" or "idle" has broker id in its ISR.
func (c *smallDisks) outOfSync(id int) error {
	topics, err := c.admin.ListTopics(c.t.Context(), "t", "idle")
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if slices.Contains(p.ISR, int32(id)) {
			err = fmt.Errorf("%s-%d has leader %d and ISR %v", p.Topic, p.Partition, p.Leader, p.ISR)
		}
	})
	return errors.Join(err, topics.Error())
}

func (c *smallDisks) awaitHealth(status int, texts ...string) {
	c.t.Helper()
	testcluster.Eventually(c.t, wait, func() error {
		cmd := exec.CommandContext(c.t.Context(), testcluster.Binary(c.t), "cluster", "health", "--brokers",
			c.Bootstrap())
		out, _ := cmd.CombinedOutput()
		words := strings.Join(strings.Fields(string(out)), " ")
		if got := cmd.ProcessState.ExitCode(); got != status ||
			slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(words, text) }) {
			return fmt.Errorf("status %d, want %d and %q:\n%s", got, status, texts, out)
		}
		return nil
	})
}

func TestLeadersLeaveAFullDisk(t *testing.T) {
	c := startSmallDisks(t)
	c.write()
	c.check(produce(t.Context(), c.client, "sole", 10, 100))
	topics, err := c.admin.ListTopics(t.Context(), "sole")
	c.check(err)
	full := int(topics["sole"].Partitions[0].Leader)

	releases := []func(){c.keepFull(full)}
	began := time.Now()
	c.write()
	t.Logf("all partitions took a write after %v", time.Since(began))
	testcluster.Eventually(t, wait, func() error { return c.outOfSync(full) })
	t.Logf("leaders and followers had left the full disk after %v", time.Since(began))

	c.awaitHealth(1, fmt.Sprintf("%s of broker %d is full", c.LogDir(full), full), "READ-ONLY 1: sole-0",
		"UNDER-REPLICATED 6")
	if n := c.Broker(full).Metric(t, "varve_log_dirs_unwritable"); n != 1 {
		t.Errorf("the gauge is %v", n)
	}
	consume(t, c.Address(full), "sole", 10)

	// The idle replicas lack nothing. They neither return, nor hold up the next write.
	_, _ = c.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
	c.check(c.outOfSync(full))
	c.write()

	releases = append(releases, c.keepFull(full%3+1), c.keepFull((full+1)%3+1))
	c.awaitHealth(1, "READ-ONLY 7", "LEADERLESS 0")

	for _, release := range releases {
		release()
	}
	c.awaitHealth(0)
	c.write()
	c.check(produce(t.Context(), c.client, "sole", 10, 100))
}
