package postgres_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// A movingCluster has brokers 1 to 4, a controller, and a partition on brokers 1 and 2.
type movingCluster struct {
	*postgres.Store
	url   string
	epoch int64
	move  metadata.Move // from broker 2 to 3
}

func newMovingCluster(t *testing.T) movingCluster {
	t.Parallel()
	c := movingCluster{url: testpg.URL(t)}
	c.Store = openURL(t, c.url)
	for _, id := range (ids{1, 2, 3, 4}) {
		newBroker(id).join(t, c.Store)
	}
	c.move = metadata.Move{To: ids{1, 3}, Reason: "drain"}
	c.move.TopicID = topic(t, c.Store, "flights", ids{1, 2})

	var err error
	c.epoch, _, err = c.AcquireController(t.Context(), 1, time.Hour)
	wantKafka(t, err, nil)
	return c
}

func (c movingCluster) apply(t *testing.T, m metadata.Move, want int) {
	t.Helper()
	if applied, err := c.ApplyMoves(t.Context(), c.epoch, []metadata.Move{m}); err != nil || len(applied) != want {
		t.Fatalf("move to %v in epoch %d: %d applied, want %d; %v", m.To, m.PartitionEpoch, len(applied), want, err)
	}
}

func (c movingCluster) want(t *testing.T, reason string, heldTopics int) {
	t.Helper()
	held, err := c.ManualPlacements(t.Context(), time.Hour)
	got := snapshot(t, c.Store).Partition(c.move.TopicPartition).MoveReason
	if err != nil || got != reason || len(held) != heldTopics {
		t.Fatalf("reason %q, held %v, %v; want %q and %d topics", got, held, err, reason, heldTopics)
	}
}

func (c movingCluster) finish(t *testing.T) {
	t.Helper()
	im := snapshot(t, c.Store)
	p := im.Partition(c.move.TopicPartition)
	_, err := c.AlterISR(t.Context(), 1, im.Brokers[1].Epoch, []metadata.ISRChange{isrChange(p, p.Replicas...)})
	wantKafka(t, err, nil)
}

func TestMovesAreFenced(t *testing.T) {
	c := newMovingCluster(t)
	_, err := c.ApplyMoves(t.Context(), c.epoch-1, []metadata.Move{c.move})
	wantKafka(t, err, kerr.NotController)
	wantKafka(t, c.SaveAbsences(t.Context(), c.epoch-1, nil), kerr.NotController)

	wantKafka(t, c.SetDraining(t.Context(), 4, true), nil)
	for _, m := range []metadata.Move{{To: ids{1, 3}, PartitionEpoch: 7}, {To: ids{1, 4}}, {To: ids{1}}} {
		m.TopicID = c.move.TopicID
		c.apply(t, m, 0)
	}

	c.apply(t, c.move, 1)
	c.want(t, "drain", 0)
	c.finish(t)
	c.want(t, "", 0)
}

func TestStalledMovesAreStored(t *testing.T) {
	c := newMovingCluster(t)
	for _, want := range [][]metadata.TopicPartition{{{TopicID: c.move.TopicID, Partition: 3}}, nil} {
		wantKafka(t, c.SaveStalled(t.Context(), c.epoch, want), nil)
		if got, err := c.Stalled(t.Context()); err != nil || !slices.Equal(got, want) {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
	}
}

func TestClientTakesAMoveOver(t *testing.T) {
	c := newMovingCluster(t)
	c.apply(t, c.move, 1)
	reassign(t, c.Store, c.move.TopicPartition, nil, c.move.To...)
	c.want(t, "", 1)
	c.apply(t, metadata.Move{TopicPartition: c.move.TopicPartition, PartitionEpoch: 2, Cancel: true}, 0)

	// The hold counts from the end of a long reassignment.
	testpg.Exec(t, c.url, `UPDATE partition SET placed_at = placed_at - interval '2 hours'`)
	c.want(t, "", 0)
	c.finish(t)
	c.want(t, "", 1)
}

func TestReassignmentByAnOlderBrokerHasNoReason(t *testing.T) {
	c := newMovingCluster(t)
	c.apply(t, c.move, 1)
	testpg.Exec(t, c.url, `UPDATE partition SET replicas = '{1,4,2}', adding = '{4}'`)
	c.want(t, "", 0)
}

func TestManualAssignmentsAreHeld(t *testing.T) {
	c := newMovingCluster(t)
	assignment := [][]metadata.BrokerID{{1, 2}}
	_, err := c.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "t", Assignment: assignment, Manual: true}}, false)
	wantKafka(t, err, nil)
	c.want(t, "", 1)
	wantKafka(t, c.AddManualPartitions(t.Context(), "flights", assignment, 1, false), nil)
	c.want(t, "", 2)
}

func TestOnlyNewClustersBalanceByDefault(t *testing.T) {
	t.Parallel()
	for _, want := range []string{"full", "off"} {
		s, b := openURL(t, testpg.URL(t)), newBroker(1)
		if want == "off" {
			b.join(t, s) // as the first release
		}
		b.upgrade(t, s)
		if got := snapshot(t, s).DefaultBalance(); got != want {
			t.Errorf("varve.balance is %s, want %s", got, want)
		}
	}
}
