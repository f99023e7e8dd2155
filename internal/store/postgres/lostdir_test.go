package postgres_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/test/testpg"
	"varve/membership"
	"varve/metadata"
)

// A directory that fails under a running broker takes its replicas' leaderships and places in the
// ISR with it, and nothing of the other directory; the registration is the same.
func TestLostDirectoryOfARunningBroker(t *testing.T) {
	url := testpg.URL(t)
	b := newBroker(1)
	b.Dirs = append(b.Dirs, uuid.New())
	m := startMember(t, url, b.Registration)
	newBroker(2).join(t, m.store)
	id := topic(t, m.store, "flights", ids{1, 2}, ids{1, 2})
	for p, dir := range b.Dirs {
		if err := assignDir(t, m.store, metadata.TopicPartition{TopicID: id, Partition: int32(p)}, 1, dir); err != nil {
			t.Fatal(err)
		}
	}

	epoch := m.node.Epoch()
	m.node.LoseDir(b.Dirs[0])
	m.eventually(t, "another leader", func(im *metadata.Image) bool {
		ps := im.Topics[id]
		return ps != nil && ps.Partitions[0].Leader == 2 && slices.Equal(ps.Partitions[0].ISR, ids{2})
	})

	im := snapshot(t, m.store)
	if p := im.Topics[id].Partitions[1]; p.Leader != 1 || len(p.ISR) != 2 {
		t.Errorf("the partition in the other directory: %+v", p)
	}
	if got := im.Brokers[1]; got.Epoch != epoch || got.Fenced || !slices.Equal(got.Dirs, b.Dirs[1:]) {
		t.Errorf("%+v", got)
	}
}

// A log is moved off a failing disk, and the disk is gone before Postgres has heard of the move.
// The log goes on where it is. A new one, which is empty, does not take its place.
func TestALogThatWasMovedInTimeIsNotLost(t *testing.T) {
	b := newBroker(1)
	b.Dirs = append(b.Dirs, uuid.New())
	m := startMember(t, testpg.URL(t), b.Registration)
	id := topic(t, m.store, "flights", ids{1})
	tp := metadata.TopicPartition{TopicID: id}
	if err := assignDir(t, m.store, tp, 1, b.Dirs[0]); err != nil {
		t.Fatal(err)
	}
	m.node.LoseDir(b.Dirs[0])
	m.eventually(t, "no leader", func(im *metadata.Image) bool {
		p := im.Partition(tp)
		return p != nil && p.Leader == metadata.NoBroker
	})

	wantKafka(t, assignDir(t, m.store, tp, 1, b.Dirs[1]), kerr.KafkaStorageError)
	moved := metadata.DirAssignment{TopicPartition: tp, Dir: b.Dirs[1], Moved: true}
	errs, err := m.store.AssignDirs(t.Context(), 1, m.node.Epoch(), []metadata.DirAssignment{moved})
	if err != nil || errs[0] != nil {
		t.Fatal(err, errs)
	}
	m.eventually(t, "the leader", func(im *metadata.Image) bool { return im.Partition(tp).Leader == 1 })
}

// A directory that does not answer keeps its registration, but what others can lead goes to them,
// and nothing of the other directory.
func TestAStuckDirectoryIsGivenUp(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	b := newBroker(1)
	b.Dirs = append(b.Dirs, uuid.New())
	m := startMember(t, url, b.Registration,
		func(c *membership.NodeConfig) { c.LagTimeMax = func() time.Duration { return 2 * time.Second } })
	b2 := newBroker(2).join(t, m.store)
	id := topic(t, m.store, "flights", ids{1, 2}, ids{2, 1}, ids{1}, ids{1, 2})
	for p, dir := range []metadata.DirID{b.Dirs[0], b.Dirs[0], b.Dirs[0], b.Dirs[1]} {
		if err := assignDir(t, m.store, metadata.TopicPartition{TopicID: id, Partition: int32(p)}, 1, dir); err != nil {
			t.Fatal(err)
		}
	}

	stuck := disksOf(b.Registration)[0].(*disk)
	stuck.hangs.Store(true)
	m.eventually(t, "another leader", func(im *metadata.Image) bool {
		t := im.Topics[id]
		return t != nil && t.Partitions[0].Leader == 2 && slices.Equal(t.Partitions[0].ISR, ids{2})
	})

	im := snapshot(t, m.store)
	if p := im.Topics[id].Partitions[1]; p.Leader != 2 || !slices.Equal(p.ISR, ids{2}) {
		t.Errorf("what it follows: %+v", p)
	}
	if p := im.Topics[id].Partitions[2]; p.Leader != 1 {
		t.Errorf("what only it can lead: %+v", p)
	}
	if p := im.Topics[id].Partitions[3]; p.Leader != 1 || len(p.ISR) != 2 {
		t.Errorf("the partition in the other directory: %+v", p)
	}
	if got := im.Brokers[1]; got.Fenced || got.InShutdown || !slices.Equal(got.Dirs, b.Dirs) {
		t.Errorf("%+v", got)
	}

	stuck.hangs.Store(false)
	wantKafka(t, m.store.YieldDir(t.Context(), 2, b2.epoch-1, b2.Dirs[0]), kerr.StaleBrokerEpoch)
}
