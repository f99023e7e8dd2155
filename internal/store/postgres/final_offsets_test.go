package postgres_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/bucket/drain"
	"varve/internal/store/cluster"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// stopping is a partition on brokers 1 and 2, which are both shutting down, beside the live broker 3.
type stopping struct {
	*postgres.Store
	t       *testing.T
	tp      metadata.TopicPartition
	brokers map[metadata.BrokerID]*broker
}

func newStopping(t *testing.T, url string) stopping {
	t.Helper()
	s := stopping{Store: openURL(t, url), t: t, brokers: map[metadata.BrokerID]*broker{}}
	for _, id := range (ids{1, 2, 3}) {
		s.brokers[id] = newBroker(id).join(t, s.Store)
	}
	s.tp.TopicID = topic(t, s.Store, "flights", ids{1, 2})
	s.check(s.MarkShutdown(t.Context(), 1, s.brokers[1].epoch))
	s.check(s.MarkShutdown(t.Context(), 2, s.brokers[2].epoch))
	return s
}

func (s stopping) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s stopping) state() *metadata.Partition { return snapshot(s.t, s.Store).Partition(s.tp) }

func (s stopping) resign(id metadata.BrokerID, shipped drain.Result, wantLeft int) {
	s.t.Helper()
	left, err := s.Resign(s.t.Context(), cluster.Resignation{ID: id, Epoch: s.brokers[id].epoch,
		Shipped: drain.Results{s.tp: shipped}, Takeover: true})
	if s.check(err); len(left) != wantLeft {
		s.t.Fatalf("%d partitions are left to broker %d, want %d: %+v", len(left), id, wantLeft, s.state())
	}
}

func (s stopping) takeOver(want int) {
	s.t.Helper()
	elected, err := s.TakeOver(s.t.Context(), []*metadata.Partition{s.state()}, uuid.Nil, true)
	if s.check(err); elected != want {
		s.t.Fatalf("%d takeovers, want %d: %+v", elected, want, s.state())
	}
}

// leadAndCrash has broker 1 return with its disk, lead, and die.
func (s stopping) leadAndCrash() {
	s.t.Helper()
	s.brokers[1].Incarnation = uuid.New()
	s.brokers[1].join(s.t, s.Store)
	assigned(s.t, s.Store, 3)
	_, err := s.FenceSuspect(s.t.Context(), metadata.Suspicion{By: 3, ByEpoch: s.brokers[3].epoch, Suspect: 1,
		Epoch: s.brokers[1].epoch})
	s.check(err)
}

func TestAFinalOffsetNeedsTheWholeLogOfTheCurrentLeader(t *testing.T) {
	t.Parallel()
	s := newStopping(t, testpg.URL(t))
	s.resign(1, drain.Result{Err: errors.New("stalled")}, 1)
	s.resign(1, drain.Result{LeaderEpoch: -1}, 1)
	s.resign(2, drain.Result{}, 0)
	s.takeOver(0)

	s.resign(1, drain.Result{End: 7, HighWatermark: 5}, 0)
	if p := s.state(); !slices.Equal(p.ISR, ids{1}) {
		t.Errorf("broker 2 may lack records that the bucket has: %+v", p)
	}
	s.takeOver(1)
	if p := s.state(); p.Leader != 3 || !slices.Equal(p.Replicas, ids{3, 2}) || p.Recovery != metadata.Recovering {
		t.Errorf("%+v", p)
	}

	// A stop in the middle of a takeover leaves the final offset as it is.
	s.resign(3, drain.Result{LeaderEpoch: -1}, 0)
	newBroker(4).join(t, s.Store)
	s.takeOver(1)
	if all, err := s.FinalOffsets(t.Context(), 4); err != nil || all[s.tp] != 7 {
		t.Error(all, err)
	}
}

func TestAStoppingFollowerShipsWhatItsLeaderHasNot(t *testing.T) {
	t.Parallel()
	s := newStopping(t, testpg.URL(t))
	s.check(s.Unregister(t.Context(), 1, s.brokers[1].epoch))
	s.takeOver(0)
	s.resign(2, drain.Result{}, 1)
	s.resign(2, drain.Result{LeaderEpoch: s.state().LeaderEpoch}, 0)
	s.takeOver(1)
}

func TestABrokerThatStillShipsKeepsItsPlace(t *testing.T) {
	t.Parallel()
	s := newStopping(t, testpg.URL(t))
	if _, err := s.Register(t.Context(), newBroker(1).Registration); !errors.Is(err, kerr.DuplicateBrokerRegistration) {
		t.Errorf("its replacement registers with %v", err)
	}
	fenced, err := s.FenceSuspect(t.Context(), metadata.Suspicion{By: 3, ByEpoch: s.brokers[3].epoch, Suspect: 1,
		Epoch: s.brokers[1].epoch})
	if s.check(err); fenced {
		t.Error("it is fenced for its closed listener")
	}
}

func TestAFinalOffsetEndsWithTheNextLeader(t *testing.T) {
	t.Parallel()
	s := newStopping(t, testpg.URL(t))
	s.resign(1, drain.Result{}, 0)
	s.leadAndCrash()
	s.takeOver(0)
}

func TestARestoreTrustsNoFinalOffset(t *testing.T) {
	t.Parallel()
	s := newStopping(t, testpg.URL(t))
	s.resign(1, drain.Result{}, 0)
	s.check(s.EndRestore(t.Context(), uuid.New()))
	s.takeOver(0)
}

func TestAFinalOffsetEndsWithALeaderThatPostgresForgot(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	s := newStopping(t, pg.URL())
	s.resign(1, drain.Result{}, 0)
	s.check(s.Unregister(t.Context(), 2, s.brokers[2].epoch))
	pg.Save()
	s.Store = openURL(t, pg.URL())
	w := startWitness(t, pg.URL(), 3, nil)
	s.leadAndCrash()
	s.check(w.publisher.Refresh(t.Context()))
	failOver(t, pg)
	w.agreed(t)
	s.Store = openURL(t, pg.URL())
	s.takeOver(0)
}
