package postgres_test

import (
	"reflect"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// A txnScene is a shard of transactional ids, and a group whose offsets a producer commits.
type txnScene struct {
	t     *testing.T
	store *postgres.Store
	epoch int32
	topic metadata.TopicPartition
	row   metadata.Transaction
}

func newTxnScene(t *testing.T) *txnScene { return newTxnSceneOf(t, open(t)) }

func newTxnSceneOf(t *testing.T, s *postgres.Store) *txnScene {
	tp, _ := led(t, s)
	return &txnScene{t: t, store: s, epoch: shardOwner(t, s), topic: tp, row: metadata.Transaction{
		ID: "id\xff", Shard: 3, Version: 1, Producer: metadata.Producer{ID: 7},
		Previous: metadata.Producer{ID: -1, Epoch: -1},
		Timeout:  time.Minute, Participants: []metadata.TopicPartition{tp}}}
}

// save writes the row in its next version.
func (s *txnScene) save(verdict *metadata.OffsetVerdict) {
	s.t.Helper()
	if err := s.trySave(verdict); err != nil {
		s.t.Fatalf("save: %v", err)
	}
}

// trySave is save for a write that may fail.
func (s *txnScene) trySave(verdict *metadata.OffsetVerdict) error {
	s.row.Version++
	refused, err := s.store.SaveTransactions(s.t.Context(),
		[]metadata.ShardTransactions{{Shard: 3, Epoch: s.epoch,
			Writes: []metadata.TransactionWrite{{Transaction: s.row, Offsets: verdict}}}})
	if err != nil {
		return err
	}
	return refused[0]
}

// commit sends an offset in the running transaction.
func (s *txnScene) commit(producer metadata.Producer, offset int64) error {
	return s.store.CommitTransactionOffsets(s.t.Context(), 3, s.epoch, producer,
		[]metadata.OffsetCommit{{GroupID: "g", Offset: metadata.Offset{TopicPartition: s.topic, Offset: offset}}})
}

// visible returns the group's offset, -1 without one.
func (s *txnScene) visible() int64 {
	s.t.Helper()
	offsets, err := s.store.FetchOffsets(s.t.Context(), "g", nil)
	if err != nil {
		s.t.Fatal(err)
	}
	if len(offsets) == 0 {
		return -1
	}
	return offsets[0].Offset
}

// TestTransactionRows: the next owner of a shard finds what the last one has written.
func TestTransactionRows(t *testing.T) {
	s := newTxnScene(t)
	s.row.Decisions = []metadata.Decision{{Producer: metadata.Producer{ID: 7, Epoch: 1}, Fences: true, Commit: true,
		Left: s.row.Participants}}
	s.save(nil)

	found, err := s.store.LoadTransactions(t.Context(), 3, s.epoch)
	if err != nil || len(found) != 1 {
		t.Fatal(found, err)
	}
	found[0].ChangedAt = time.Time{}
	if !reflect.DeepEqual(found[0], s.row) {
		t.Errorf("found %+v, want %+v", found[0], s.row)
	}

	_, err = s.store.LoadTransactions(t.Context(), 3, s.epoch-1)
	wantKafka(t, err, kerr.NotCoordinator)
}

// TestStartOfATransaction: the start comes back, unless a broker that does not know its columns has
// written the row since. That one may have ended the transaction.
func TestStartOfATransaction(t *testing.T) {
	url := testpg.URL(t)
	s := newTxnSceneOf(t, openURL(t, url))
	s.row.StartedAt = time.Unix(1e9, 0)
	s.save(nil)
	for _, want := range []time.Time{s.row.StartedAt, {}} {
		found, err := s.store.LoadTransactions(t.Context(), 3, s.epoch)
		if err != nil || !found[0].StartedAt.Equal(want) {
			t.Errorf("found %+v, %v; want the start %v", found, err, want)
		}
		testpg.Exec(t, url, `UPDATE txn SET version = version + 1`)
	}
}

// TestOffsetsMoveWithTheirTransaction: groups see the offsets of a committed transaction, and no
// others.
func TestOffsetsMoveWithTheirTransaction(t *testing.T) {
	s := newTxnScene(t)
	producer := s.row.Producer
	s.save(nil)
	if err := s.commit(producer, 10); err != nil {
		t.Fatal(err)
	}
	if got := s.visible(); got != -1 {
		t.Errorf("before the decision the group has offset %d", got)
	}
	if pending, err := s.store.PendingOffsets(t.Context(), "g"); err != nil || len(pending) != 1 {
		t.Errorf("pending: %v, %v", pending, err)
	}

	s.row.Producer.Epoch = 1
	s.save(&metadata.OffsetVerdict{Producer: producer, Commit: true})
	if got := s.visible(); got != 10 {
		t.Errorf("after the commit the group has offset %d", got)
	}

	producer = s.row.Producer
	if err := s.commit(producer, 20); err != nil {
		t.Fatal(err)
	}
	s.row.Producer.Epoch = 2
	s.save(&metadata.OffsetVerdict{Producer: producer})
	if got := s.visible(); got != 10 {
		t.Errorf("after an abort the group has offset %d", got)
	}
	wantKafka(t, s.commit(producer, 30), kerr.InvalidProducerEpoch)
}

// TestOffsetOfATopicThatWasMadeAgain: the group's coordinator has yet to hear that a topic was
// deleted and made again. It must not say that it has the offset, of which nothing would be left:
// the transaction would be committed without it.
func TestOffsetOfATopicThatWasMadeAgain(t *testing.T) {
	s := newTxnScene(t)
	s.save(nil)
	errs, err := s.store.DeleteTopics(t.Context(), []metadata.TopicRef{{ID: s.topic.TopicID}})
	if err != nil || errs[0] != nil {
		t.Fatal(errs, err)
	}
	wantKafka(t, s.commit(s.row.Producer, 10), kerr.UnknownTopicOrPartition)
}

// TestTwoProducersCommitOneOffset: two producers have sent an offset for the same partition of a
// group, and commit at the same time. Both are decided, and the group does not go back.
func TestTwoProducersCommitOneOffset(t *testing.T) {
	s := newTxnScene(t)
	other := s.row
	other.ID = "other"
	other.Producer.ID = 8
	save := func(verdicts ...*metadata.OffsetVerdict) {
		t.Helper()
		s.row.Version++
		other.Version++
		refused, err := s.store.SaveTransactions(t.Context(), []metadata.ShardTransactions{{Shard: 3, Epoch: s.epoch,
			Writes: []metadata.TransactionWrite{{Transaction: s.row, Offsets: verdicts[0]},
				{Transaction: other, Offsets: verdicts[1]}}}})
		if err != nil || refused[0] != nil {
			t.Fatalf("save: %v, %v", refused, err)
		}
	}

	save(nil, nil)
	for i, producer := range []metadata.Producer{s.row.Producer, other.Producer} {
		if err := s.commit(producer, int64(20-10*i)); err != nil {
			t.Fatal(err)
		}
	}
	save(&metadata.OffsetVerdict{Producer: s.row.Producer, Commit: true},
		&metadata.OffsetVerdict{Producer: other.Producer, Commit: true})
	if got := s.visible(); got != 20 {
		t.Errorf("the group has offset %d, want 20", got)
	}
}

// TestOffsetsAfterTheDecision: offsets of a client with one epoch for all transactions come into
// Postgres when the transaction has ended. They must neither be committed with the next one, nor
// keep the group waiting until there is one.
func TestOffsetsAfterTheDecision(t *testing.T) {
	s := newTxnScene(t)
	s.row.Outcome = metadata.Undecided
	s.save(nil)
	if err := s.commit(s.row.Producer, 10); err != nil {
		t.Fatal(err)
	}
	s.row.Outcome = metadata.Aborted
	s.save(&metadata.OffsetVerdict{Producer: s.row.Producer})
	wantKafka(t, s.commit(s.row.Producer, 10), kerr.InvalidTxnState)

	// With an epoch for each transaction, the next one may run.
	s.row.Previous = s.row.Producer
	s.row.Producer.Epoch++
	s.save(nil)
	if err := s.commit(s.row.Producer, 20); err != nil {
		t.Error(err)
	}
}

// TestALateDecisionSparesTheNextTransaction: an attempt to write a decision got no answer and
// waited in Postgres, while the next attempt went through. The client has one epoch for all
// transactions, and its next one has sent an offset when the late attempt runs.
func TestALateDecisionSparesTheNextTransaction(t *testing.T) {
	s := newTxnScene(t)
	s.row.Outcome = metadata.Undecided
	s.save(nil)
	if err := s.commit(s.row.Producer, 10); err != nil {
		t.Fatal(err)
	}
	verdict := &metadata.OffsetVerdict{Producer: s.row.Producer, Commit: true}
	s.row.Outcome = metadata.Committed
	s.save(verdict)
	late := s.row

	s.row.Outcome = metadata.Undecided
	s.save(nil)
	if err := s.commit(s.row.Producer, 20); err != nil {
		t.Fatal(err)
	}

	next := s.row
	s.row = late
	s.row.Version--
	s.save(verdict)
	if got := s.visible(); got != 10 {
		t.Errorf("the group has offset %d while the transaction runs, want 10", got)
	}

	s.row = next
	s.row.Outcome = metadata.Committed
	s.save(verdict)
	if got := s.visible(); got != 20 {
		t.Errorf("the group has offset %d after the transaction, want 20", got)
	}
}

// TestFarDecisions: a decision costs one round trip to Postgres.
func TestFarDecisions(t *testing.T) {
	l := newLink(t, testpg.URL(t), 0)
	s := newTxnSceneOf(t, openURL(t, l.url))

	// The first decision on a connection also prepares its statement.
	await(t, "a decision with one request", func() bool {
		before := l.requests.Load()
		s.save(nil)
		return l.requests.Load() == before+1
	})
}
