package tiering_test

import (
	"log/slog"
	"testing"

	"varve/internal/test/testpg"
	"varve/tiering"
)

// tellingTo has the tier log to said.
func tellingTo(said *log) func(*tiering.Config) {
	return func(c *tiering.Config) { c.Logger = slog.New(slog.NewTextHandler(said, nil)) }
}

// loseSegments has a log without its first n segments, as when their files were removed by hand
// while the broker was down.
func (s *stack) loseSegments(n int64) {
	s.t.Helper()
	if _, _, err := s.partition.Trim(10 * n); err != nil {
		s.t.Fatal(err)
	}
	if o := s.partition.Offsets(); o.LocalStart != 10*n || o.LogStart != 0 {
		s.t.Fatalf("offsets: %+v", o)
	}
}

// TestFirstSegmentsAreRemovedByHand: nothing can bring them back, so the log begins at the first
// offset that is left, for this broker and the next leader, and says so once.
func TestFirstSegmentsAreRemovedByHand(t *testing.T) {
	t.Parallel()
	var said log
	s := startStack(t, map[string]string{"remote.storage.enable": "false", "retention.ms": "-1"}, tellingTo(&said))
	s.produceSegments(3)
	s.loseSegments(2)
	s.runUntil(func() bool { return s.partition.Offsets().LogStart == 20 })
	im, err := s.store.Snapshot(t.Context())
	must(t, err)
	if p := im.Partition(s.partition.Key()); p.LogStartOffset != 20 {
		t.Errorf("the log start is %d in Postgres", p.LogStartOffset)
	}
	if lost, err := s.store.Losses(t.Context()); err != nil || len(lost) != 1 || *lost[0].End != 20 {
		t.Errorf("stored losses: %v, %v", lost, err)
	}

	s.passes(5)
	if n := said.count("the first records of a log are gone"); n != 1 ||
		said.count("topic=events partition=0 first_offset=0 end_offset=20") != 1 {
		t.Errorf("said %d times:\n%s", n, said.String())
	}
}

// TestDatabaseForgetsTheFirstSegments: a backup was put back that knows nothing of what was
// uploaded and trimmed since. While the brokers refuse that database, a better one may come; then
// the log begins with what is left.
func TestDatabaseForgetsTheFirstSegments(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"retention.ms": "-1", "local.retention.ms": "1"})
	s.produceSegments(3)
	s.runUntil(func() bool { return s.partition.Offsets().LocalStart == 30 })
	s.passes(5)
	if start := s.partition.Offsets().LogStart; start != 0 {
		t.Fatalf("the log start is %d, and the bucket has everything", start)
	}

	s.refused.Store(true)
	testpg.Exec(t, s.database, `DELETE FROM remote_segment WHERE end_offset <= 20`)
	s.raiseEpochs()
	s.passes(10)
	if start := s.partition.Offsets().LogStart; start != 0 {
		t.Fatalf("the log start is %d by a database that is refused", start)
	}
	s.refused.Store(false)
	s.runUntil(func() bool { return s.partition.Offsets().LogStart == 20 })
	if rows := s.live(); len(rows) != 1 {
		t.Errorf("live segments: %v", rows)
	}
}

// TestAnotherReplicaMayHaveTheFirstRecords: the leader's files were removed by hand, and another
// replica that is in sync does not answer. What it has is not deleted for that.
func TestAnotherReplicaMayHaveTheFirstRecords(t *testing.T) {
	t.Parallel()
	var said log
	s := startStack(t, map[string]string{"remote.storage.enable": "false", "retention.ms": "-1"}, tellingTo(&said))
	s.produceSegments(3)
	testpg.Exec(t, s.database,
		`UPDATE partition SET partition_epoch = partition_epoch + 1, replicas = '{1,2}', isr = '{1,2}',
			dirs = dirs || gen_random_uuid();
		WITH next AS (UPDATE meta_version SET v = v + 1 RETURNING v) SELECT pg_notify('varve_meta', v::text) FROM next`)
	eventually(t, s.partition.OthersCount)
	s.loseSegments(2)
	s.runUntil(func() bool { return said.count("the leader's log lacks records") == 1 })
	s.passes(5)
	if start := s.partition.Offsets().LogStart; start != 0 || said.count("the leader's log lacks records") != 1 {
		t.Errorf("the log start is %d; said:\n%s", start, said.String())
	}
}

// TestReadCommittedBeforeAGap: the records between the bucket and the log are lost for good.
// Whoever reads what is before them learns which transactions were aborted there, and goes on.
func TestReadCommittedBeforeAGap(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	s.transact(7, 0)
	s.abort(7)
	s.seal()
	s.produce(1000)
	s.awaitLive(2)
	lost := s.live()[1]
	s.append(1000)
	if _, _, err := s.partition.Trim(lost.EndOffset); err != nil {
		t.Fatal(err)
	}
	testpg.Exec(t, s.database, `DELETE FROM remote_segment WHERE segment_id = '`+lost.ID.String()+`'`)

	// The new epoch empties the catalog. If that came late, Aborted would get the error that the
	// reader remembers from a look-up of the gap.
	s.raiseEpochs()
	s.runConcurrently()

	reader := tiering.NewReader(s.tier, tiering.ReaderConfig{Bucket: s.bucket})
	defer reader.Close()
	s.runUntil(func() bool { // readers pass over the gap
		got, wait, err := reader.Read(s.partition.Key(), lost.BaseOffset, lost.EndOffset, 1, true)
		return got.Bytes == 0 && wait == nil && err == nil
	})
	for {
		txns, wait, err := reader.Aborted(s.partition.Key(), 0, lost.BaseOffset, s.partition.Log().FirstSegment())
		must(t, err)
		if wait == nil {
			if len(txns) != 1 || txns[0].ProducerID != 7 {
				t.Errorf("aborted: %+v, want the transaction of producer 7", txns)
			}
			return
		}
		await(t, wait)
	}
}
