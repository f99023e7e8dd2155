package postgres_test

import (
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

func requireError(t *testing.T, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestAllocateNodeID(t *testing.T) {
	t.Parallel()
	s := openURL(t, testpg.URL(t)+patient)
	_, err := s.ClusterID(t.Context())
	requireError(t, err, nil)
	newBroker(1002).join(t, s)
	requireError(t, s.Unregister(t.Context(), 1003, newBroker(1003).join(t, s).epoch), nil)
	requireError(t, s.RemoveBroker(t.Context(), 1003), nil)

	got := make(ids, 6)
	var all errgroup.Group
	for i := range got {
		all.Go(func() (err error) {
			got[i], err = s.AllocateNodeID(t.Context(), metadata.DirID{1, byte(i % 3)})
			return err
		})
	}
	requireError(t, all.Wait(), nil)
	if !slices.Equal(got[:3], got[3:]) || !slices.Equal(slices.Sorted(slices.Values(got[:3])), ids{1001, 1004, 1005}) {
		t.Errorf("three directories, twice each: %v", got)
	}
}

func TestHearingKeepsNodeIDsAndDrains(t *testing.T) {
	t.Parallel()
	url := testpg.URL(t)
	s, ctx := openURL(t, url), t.Context()
	_, err := s.ClusterID(ctx)
	requireError(t, err, nil)
	b := newBroker(2001)
	b.AutoID = true
	b.join(t, s)
	requireError(t, s.SetDraining(ctx, b.ID, true), nil)
	memory := snapshot(t, s)

	testpg.Exec(t, url, `DELETE FROM broker; DELETE FROM log_dir; DELETE FROM broker_config;
		UPDATE meta_version SET v = 1; UPDATE history SET server = 'another'`)
	if id, err := s.AllocateNodeID(ctx, uuid.New()); err == nil {
		t.Fatalf("id %d before the hearing", id)
	}
	_, err = s.Testify(ctx, metadata.Testimony{By: b.ID, Memory: memory})
	requireError(t, err, nil)
	if id, err := s.AllocateNodeID(ctx, uuid.New()); id != 3002 {
		t.Errorf("id %d after the hearing, %v", id, err)
	}
	if b.join(t, s); !snapshot(t, s).Brokers[b.ID].Draining {
		t.Error("the drain is forgotten")
	}
}

func TestSuccessorAtTheSameAddress(t *testing.T) {
	t.Parallel()
	s := open(t)
	old, next := newBroker(1001).join(t, s), newBroker(1002)
	next.Port = old.Port
	_, err := s.Register(t.Context(), next.Registration)
	requireError(t, err, kerr.DuplicateBrokerRegistration)
	old.beat(t, s, -time.Second)
	if next.join(t, s); snapshot(t, s).Live(old.ID) {
		t.Error("two live brokers have one address")
	}
}

func TestRemovalOfADrainedBroker(t *testing.T) {
	t.Parallel()
	s, ctx := open(t), t.Context()
	newBroker(1).join(t, s)
	orders := topic(t, s, "orders", ids{1})
	b := newBroker(2)
	expectUnreached := func(want ...int32) {
		t.Helper()
		id, _, err := s.AskErasure(ctx, postgres.ErasureRequest{Topic: orders, Keys: [][]byte{{1}}})
		requireError(t, errors.Join(err, s.ReportBucketErased(ctx, id, 0, 2)), nil)
		for round := range 2 {
			requireError(t, s.ReportErasure(ctx, id, 1, round+1, ""), nil)
			_, err = s.AdvanceErasure(ctx, id)
			requireError(t, err, nil)
		}
		state, err := s.ErasureState(ctx, id)
		if state.DoneAt == nil || !slices.Equal(state.Unreached, want) {
			t.Fatalf("%+v, %v; want unreached brokers %v", state, err, want)
		}
		if len(state.UnreachedDirs) != len(want) || len(want) > 0 && !slices.Equal(state.UnreachedDirs[2], b.Dirs) {
			t.Fatalf("unreached directories %v, of broker 2 with %v", state.UnreachedDirs, b.Dirs)
		}
	}
	startAndStop := func() (draining bool) {
		b.Incarnation = uuid.New()
		b.join(t, s)
		requireError(t, s.RemoveDeadBroker(ctx, 2), kerr.InvalidRequest)
		requireError(t, s.Unregister(ctx, 2, b.epoch), nil)
		return snapshot(t, s).Brokers[2].Draining
	}

	requireError(t, s.SetDraining(ctx, 2, true), kerr.BrokerIDNotRegistered)
	startAndStop()
	requireError(t, s.RemoveDeadBroker(ctx, 2), kerr.InvalidRequest)
	requireError(t, s.SetDraining(ctx, 2, true), nil)
	if !startAndStop() {
		t.Fatal("a restart has ended the drain")
	}
	requireError(t, s.RemoveDeadBroker(ctx, 2), nil)
	requireError(t, s.RemoveDeadBroker(ctx, 2), kerr.BrokerIDNotRegistered)
	expectUnreached(2)
	requireError(t, s.RemoveBroker(ctx, 2), nil)
	expectUnreached()
	if startAndStop() {
		t.Error("the drain has outlasted the registration")
	}

	remove := func() { requireError(t, errors.Join(s.SetDraining(ctx, 2, true), s.RemoveDeadBroker(ctx, 2)), nil) }
	requireError(t, s.ReportEmpty(ctx, 2, b.epoch), nil)
	remove()
	expectUnreached()

	startAndStop()
	requireError(t, s.ReportEmpty(ctx, 2, b.epoch), nil)
	startAndStop() // outdates the report
	remove()
	expectUnreached(2)
	orders = topic(t, s, "newer", ids{1})
	expectUnreached()
}

func TestBrokerLoads(t *testing.T) {
	t.Parallel()
	s, ctx := open(t), t.Context()
	_, err := s.ClusterID(ctx)
	requireError(t, err, nil)
	b := newBroker(1).join(t, s)
	want := map[metadata.TopicPartition]metadata.PartitionLoad{{TopicID: uuid.New()}: {},
		{TopicID: uuid.New(), Partition: 7}: {LocalBytes: 1 << 40, MoveBytes: 2, BytesInPerSec: 3, BytesOutPerSec: 4}}
	requireError(t, s.ReportLoad(ctx, 1, b.epoch, metadata.BrokerLoad{Partitions: want}), nil)
	requireError(t, s.ReportLoad(ctx, 1, b.epoch, metadata.BrokerLoad{DiskBytes: 9, FreeBytes: 5}), nil)
	requireError(t, s.ReportLoad(ctx, 1, b.epoch-1, metadata.BrokerLoad{}), kerr.StaleBrokerEpoch)
	if got, err := s.BrokerLoads(ctx); got[1].FreeBytes != 5 || !maps.Equal(got[1].Partitions, want) {
		t.Errorf("%+v, %v", got, err)
	}

	var dumped strings.Builder
	_, err = s.Dump(ctx, time.Time{}, func(name string, _ []string, rows func(io.Writer) error) error {
		if name != "broker_load" {
			return nil
		}
		return rows(&dumped)
	})
	if err != nil || dumped.Len() > 0 {
		t.Errorf("the backup has %q, %v", dumped.String(), err)
	}
}
