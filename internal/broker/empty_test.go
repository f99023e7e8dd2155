package broker_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/metadata"
)

func TestOnlyEmptyDisksAreReportedEmpty(t *testing.T) {
	t.Parallel()
	for leftover, want := range map[string]bool{"t-0.01-delete": true, "t-0.01-stray": false} {
		c, disk := newAutoCluster(t), t.TempDir()
		c.start(1001, disk, "")
		path := filepath.Join(disk, leftover)
		c.expect(os.Mkdir(path, 0o700), nil)
		c.Stop(t)

		got := testpg.Value[bool](t, testpg.Connect(t, c.url), `SELECT (empty_epoch = epoch) IS TRUE FROM broker`)
		if _, err := os.Stat(path); got != want || os.IsNotExist(err) != want {
			t.Errorf("%s: reported empty: %t; %v", leftover, got, err)
		}
	}
}

func TestDrainedBrokerLeavesNoRecords(t *testing.T) {
	t.Parallel()
	c, ctx, disk := newAutoCluster(t), t.Context(), t.TempDir()
	c.start(1001, disk, "")
	first := *c
	created, err := c.admin.CreateTopic(ctx, 1, 1, nil, "t")
	c.expect(err, nil)
	c.expect(c.client.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(), nil)

	c.start(1002, t.TempDir(), "")
	c.expect(c.store.SetDraining(ctx, 1001, true), nil)
	tp := metadata.TopicPartition{TopicID: metadata.TopicID(created.ID)}
	testwait.Until(t, time.Minute, "the drain", func() bool {
		return first.Jobs.RunOnce("balance") == nil && !slices.Contains(c.image().Partition(tp).Replicas, 1001)
	})
	first.Stop(t)
	c.expect(c.store.RemoveDeadBroker(ctx, 1001), nil)

	topics := testpg.Value[int](t, testpg.Connect(t, c.url), `SELECT max(cardinality(abandoned)) FROM log_dir`)
	if left, _ := filepath.Glob(filepath.Join(disk, "t-0*")); topics > 0 || len(left) > 0 {
		t.Errorf("erasures of %d topics name the broker, and its disk has %q", topics, left)
	}
}
