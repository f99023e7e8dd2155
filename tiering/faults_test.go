package tiering_test

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/metadata"
	"varve/tiering"
)

// runBroker runs work in a broker that is process p, and is configured as cfg otherwise.
func runBroker(t *testing.T, p *testfault.Process, database string, cfg tiering.Config,
	work func(context.Context, *tiering.Manager) error, meanwhile func()) {
	t.Helper()
	err := p.RunWithStore(t, database, func(ctx context.Context, store *postgres.Store) error {
		cfg.Bucket = p.Bucket(cfg.Bucket)
		cfg.Manifest = store
		cfg.Ledger = store
		return work(ctx, tiering.New(cfg))
	}, meanwhile)
	if p.Calm() && err != nil {
		t.Fatal(err)
	}
}

func sweepOnce(ctx context.Context, m *tiering.Manager) error { return m.Sweep(ctx) }

// allFaults are the failures, and a write that waits.
var allFaults = append([]testfault.Kind{testfault.Stalled}, testfault.Failures...)

// newExpiredCluster returns a cluster in which the time of undelete is just over for topic a. A
// fork shares one of its two segments. Topic young was deleted later, and can still be restored.
func newExpiredCluster(t *testing.T) (c *testfault.Cluster, state string) {
	t.Helper()
	c = testfault.NewCluster(t)
	for _, topic := range []string{"a", "young"} {
		c.Create(t, topic, 1)
		c.Upload(t, topic, 0, 2)
	}
	makeFork(t, c, "a", "b", 15)
	c.Delete(t, "a")
	c.Pass(t, testfault.Undelete/2)
	c.Delete(t, "young")
	c.Pass(t, testfault.Undelete/2)
	c.Sweep(t)
	c.Pass(t, testfault.Grace)
	return c, c.Want(t, "b: 0-15; deleted young: 0-20")
}

// TestFaultsOfTheFinalDeletion: a broker deletes the objects of a topic that nobody can restore any
// more, and each write fails in each way, or waits while another broker sweeps, too. Nothing goes
// that a topic needs, and later sweeps delete the rest.
func TestFaultsOfTheFinalDeletion(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	c, state := newExpiredCluster(t)
	rewind := c.Mark(t)
	testfault.Each(t, allFaults, func(t *testing.T, p *testfault.Process) {
		rewind(t)
		runBroker(t, p, c.URL, c.Sweeper(), sweepOnce, func() {
			c.Pass(t, time.Hour) // the claims of the first broker end
			c.Sweep(t)
		})
		c.Want(t, state)
		c.WantSettled(t, "b: 0-15")
	})
}

// TestFaultsWhileATopicIsDeleted: the topic exists or can be restored, whatever becomes of the
// request, and also if two operators delete it at once.
func TestFaultsWhileATopicIsDeleted(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	c := testfault.NewCluster(t)
	c.Create(t, "a", 1)
	c.Upload(t, "a", 0, 2)
	rewind := c.Mark(t)
	testfault.Each(t, allFaults, func(t *testing.T, p *testfault.Process) {
		rewind(t)
		_ = p.RunWithStore(t, c.URL, func(ctx context.Context, store *postgres.Store) error {
			_, err := store.DeleteTopics(ctx, []metadata.TopicRef{{Name: "a"}})
			return err
		}, func() { c.Delete(t, "a") })

		if c.Want(t, "a: 0-20", "deleted a: 0-20") == "a: 0-20" {
			c.Delete(t, "a")
		}
		c.Pass(t, testfault.Undelete-time.Hour)
		c.Sweep(t)
		c.Want(t, "deleted a: 0-20")
		c.WantSettled(t, "")
	})
}

// TestASweeperWithAWrongClock: a broker's clock is a day or two ahead or behind, and the broker
// does not know it. It deletes what is due by the clock of Postgres, and nothing else.
func TestASweeperWithAWrongClock(t *testing.T) {
	t.Parallel()
	c, state := newExpiredCluster(t)
	rewind := c.Mark(t)
	c.Sweep(t)
	right := len(c.Bucket.Keys(""))

	for _, days := range []int{-2, -1, 1, 2} {
		rewind(t)
		cfg := c.Sweeper()
		cfg.Now = func() (time.Time, bool) { return time.Now().AddDate(0, 0, days), true }
		must(t, tiering.New(cfg).Sweep(t.Context()))
		c.Want(t, state)
		if left := len(c.Bucket.Keys("")); left != right {
			t.Errorf("%d days ahead: %d objects are left, want %d", days, left, right)
		}
	}
}

// TestAReplacedClusterWithAFailingBucket: the cluster was restored from the bucket, and a broker of
// before still runs. The store does not tell it who the owner is, but would delete. The broker
// deletes nothing: the restored cluster may need those objects.
func TestAReplacedClusterWithAFailingBucket(t *testing.T) {
	t.Parallel()
	c, _ := newExpiredCluster(t)
	restored := tiering.Owner{Cluster: c.Owner.Cluster, Restore: uuid.New()}
	must(t, tiering.TakeOver(t.Context(), c.Bucket, restored))
	before := len(c.Bucket.Keys(""))

	cfg := c.Sweeper()
	cfg.Bucket = unreadable{c.Bucket}
	err := tiering.New(cfg).Sweep(t.Context())
	if left := len(c.Bucket.Keys("")); err == nil || left != before {
		t.Errorf("%d of %d objects are left, %v", left, before, err)
	}
}

// unreadable is a store that fails each Get.
type unreadable struct{ tiering.Bucket }

func (unreadable) Get(context.Context, string, int64, int64) (io.ReadCloser, error) {
	return nil, tiering.ErrUnavailable
}

// TestFaultsOfAMerge: each write of a merge fails in each way, or waits while a second process
// merges the same segments. A consumer reads all records at once. The next broker merges, and
// nothing else stays in the bucket.
func TestFaultsOfAMerge(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	s := startMerging(t)
	s.allow()
	c := testfault.OpenCluster(t, s.database, &testfault.Memory{})
	for _, key := range s.objects() {
		c.Bucket.Store(key, s.get(key))
	}
	rewind := c.Mark(t)

	cfg := c.Sweeper()
	cfg.Self = 1
	cfg.Partitions = s.replicas
	cfg.Now = func() (time.Time, bool) { return time.Now().AddDate(12, 0, 0), true }
	merge := func(ctx context.Context, m *tiering.Manager) error { m.MergeOnce(ctx); return nil }
	readAll := func(t *testing.T) {
		t.Helper()
		reader := tiering.NewReader(tiering.New(cfg), tiering.ReaderConfig{Bucket: c.Bucket})
		reader.UsePlainGets() // faults are injected by the number of a request
		defer reader.Close()
		if got := replay(t, reader, s.partition.Key(), 0, s.before[6].EndOffset, 1<<20); !bytes.Equal(got, s.all) {
			t.Fatal("a consumer reads something else")
		}
	}

	testfault.Each(t, allFaults, func(t *testing.T, p *testfault.Process) {
		rewind(t)
		runBroker(t, p, c.URL, cfg, merge, func() { tiering.New(cfg).MergeOnce(t.Context()) })
		readAll(t)

		tiering.New(cfg).MergeOnce(t.Context())
		if strays := c.Settle(t); len(strays) > 0 || len(c.Bucket.Keys("")) != 2 {
			t.Errorf("the bucket has %q, of which nobody needs %q", c.Bucket.Keys(""), strays)
		}
		readAll(t)
	})
}
