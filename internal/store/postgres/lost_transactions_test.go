package postgres_test

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// newLostTxnScene has a transactional id whose only participant is the partition of the lossRig.
func newLostTxnScene(t *testing.T) (*txnScene, lossRig) {
	r := newLossRig(t)
	return &txnScene{t: t, store: r.Store, epoch: shardOwner(t, r.Store), topic: r.tp, row: metadata.Transaction{
		ID: "id", Shard: 3, Producer: epochOf7(5), Previous: metadata.Producer{ID: -1, Epoch: -1},
		Participants: []metadata.TopicPartition{r.tp}}}, r
}

func epochOf7(epoch int16) metadata.Producer { return metadata.Producer{ID: 7, Epoch: epoch} }

// lose records that the rebuilt log ends at offset end.
func (r lossRig) lose(end int64, open ...metadata.CutTransaction) []metadata.CutTransaction {
	r.t.Helper()
	p := snapshot(r.t, r.Store).Partition(r.tp)
	r.must(r.RecordRebuildLoss(r.t.Context(), r.tp, p.Leader, p.LeaderEpoch, end, open))
	return open
}

// reload is what a coordinator does when its shard has a new epoch.
func (s *txnScene) reload() metadata.Transaction {
	s.t.Helper()
	s.epoch = snapshot(s.t, s.store).GroupShards[3].Epoch
	rows, err := s.store.LoadTransactions(s.t.Context(), 3, s.epoch)
	if err != nil || len(rows) != 1 {
		s.t.Fatalf("got %+v, %v", rows, err)
	}
	s.row = rows[0]
	return s.row
}

// The log has no trace of the transaction, and its coordinator has it in memory.
func TestALossAbortsWhatACoordinatorStillRuns(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(lossRig){
		"a rebuild": func(r lossRig) {
			r.elect()
			r.lose(0)
		},
		"a short log": func(r lossRig) { r.must(r.RecordShortLog(r.t.Context(), r.tp, 1, 0, 0, 5, nil)) },
		"a failover":  lossRig.testifyLate,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, r := newLostTxnScene(t)
			s.save(nil)
			r.must(s.commit(epochOf7(5), 9))
			lose(r)

			// Its second attempt has a later version than the abort.
			s.row.Outcome = metadata.Committed
			for range 2 {
				wantKafka(t, s.trySave(&metadata.OffsetVerdict{Producer: epochOf7(5), Commit: true}),
					kerr.NotCoordinator)
			}

			row := s.reload()
			abort := metadata.Decision{Producer: epochOf7(6), Fences: true, Left: []metadata.TopicPartition{r.tp}}
			if row.Producer != epochOf7(6) || row.Previous != epochOf7(5) || row.Outcome != metadata.Aborted ||
				!reflect.DeepEqual(row.Decisions, []metadata.Decision{abort}) {
				t.Errorf("the row is %+v", row)
			}
			pending, err := r.PendingOffsets(t.Context(), "g")
			if err != nil || len(pending) > 0 || s.visible() != -1 {
				t.Errorf("offsets: %v pending, %d visible, %v", pending, s.visible(), err)
			}
			wantKafka(t, s.commit(epochOf7(5), 10), kerr.InvalidProducerEpoch)
		})
	}
}

func TestALossFencesNoOtherProducer(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*txnScene, lossRig){
		"it writes elsewhere":   func(s *txnScene, _ lossRig) { s.row.Participants[0].Partition++ },
		"it is known to idle":   func(s *txnScene, _ lossRig) { s.row.Outcome = metadata.Committed },
		"it follows a restore":  func(_ *txnScene, r lossRig) { r.must(r.PlanRestoredLogs(r.t.Context(), true, nil)) },
		"the rebuild has ended": func(_ *txnScene, r lossRig) { r.rebuild(0) },
		"it is fenced already": func(s *txnScene, r lossRig) {
			s.save(nil)
			r.lose(0)
			s.reload()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, r := newLostTxnScene(t)
			r.elect()
			prepare(s, r)
			s.save(nil)
			r.lose(0)
			s.save(nil) // the shard has its epoch
		})
	}
}

// The rebuilt log ends at offset 10, inside a transaction of epoch 5 that began at offset 4.
func TestWhatALossMakesOfOpenTransactions(t *testing.T) {
	t.Parallel()
	const commit, abort = metadata.Committed, metadata.Aborted
	committed := func(s *txnScene, _ lossRig) {
		s.row.Producer, s.row.Previous, s.row.Outcome = epochOf7(6), epochOf7(5), commit
	}
	for name, test := range map[string]struct {
		prepare func(*txnScene, lossRig)
		want    metadata.Outcome
		loss    string
	}{
		"it runs":          {func(s *txnScene, _ lossRig) { s.row.Outcome = metadata.Undecided }, abort, "4"},
		"it was committed": {committed, commit, "10"},
		"it was committed, and the producer is fenced": {func(s *txnScene, r lossRig) {
			committed(s, r)
			s.save(nil)
			r.lose(10)
			s.reload()
		}, commit, "10"},
		"the commit that is due may be of a later one": {func(s *txnScene, _ lossRig) {
			s.row.Outcome = commit
			s.row.Decisions = []metadata.Decision{{Producer: epochOf7(5), Commit: true, Left: s.row.Participants}}
		}, abort, "4"},
		"only other logs can tell": {func(s *txnScene, _ lossRig) { s.row.Producer.ID++ }, metadata.Undecided, "4"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, r := newLostTxnScene(t)
			r.elect()
			test.prepare(s, r)
			s.save(nil)
			open := r.lose(10, metadata.CutTransaction{TopicPartition: r.tp, Producer: epochOf7(5), First: 4})
			if open[0].Outcome != test.want {
				t.Errorf("got outcome %v, want %v", open[0].Outcome, test.want)
			}
			r.rebuild(10)
			r.want("[unclean election at " + test.loss + "]")
		})
	}
}

func TestAFormerLeaderAbortsNothing(t *testing.T) {
	t.Parallel()
	s, r := newLostTxnScene(t)
	s.save(nil)
	r.elect()
	wantKafka(t, r.RecordRebuildLoss(t.Context(), r.tp, 1, 0, 0, nil), kerr.FencedLeaderEpoch)
	s.save(nil)
}
