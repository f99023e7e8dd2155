package tiering_test

import (
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestANewLeaderThatLagsPromisesNothing: somebody wants all records in the bucket while a new
// leader does not know yet which were acknowledged. It answers when it does.
func TestANewLeaderThatLagsPromisesNothing(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	epoch, err := s.store.Register(t.Context(), metadata.Registration{ID: 2, Incarnation: uuid.New(),
		Endpoints: endpointsAt(9093), Host: "localhost", Port: 9093, Dirs: []metadata.DirID{uuid.New()}})
	if err == nil {
		_, err = s.store.Heartbeat(t.Context(), 2, epoch, int64(epoch), time.Hour)
	}
	must(t, err)
	elect := func(change string) {
		t.Helper()
		was := s.partition.LeaderEpoch()
		testpg.Exec(t, s.database, `UPDATE partition SET leader_epoch = leader_epoch + 1,
				partition_epoch = partition_epoch + 1, `+change+`;
			WITH next AS (UPDATE meta_version SET v = v + 1 RETURNING v) SELECT pg_notify('varve_meta',
				v::text) FROM next`)
		eventually(t, func() bool { return s.partition.Leading() && s.partition.LeaderEpoch() > was })
	}

	// The other replica is in sync, and does not say that it has the records.
	elect(`replicas = '{1,2}', isr = '{1,2}', dirs = dirs || gen_random_uuid()`)
	end := s.write(1000)
	elect(`isr = isr`)
	if s.partition.Caught() {
		t.Fatal("the new leader knows the high watermark")
	}

	tp := s.partition.Key()
	must(t, s.store.WantUploads(t.Context(), tp.TopicID, []int32{tp.Partition}))
	s.tier.HurryOnce(t.Context())
	if promised, err := s.store.PromisedUploads(t.Context(), tp.TopicID); err != nil || len(promised) > 0 {
		t.Errorf("promised too early: %+v, %v", promised, err)
	}

	elect(`isr = '{1}'`)
	eventually(t, s.partition.Caught)
	s.tier.HurryOnce(t.Context())
	promised, err := s.store.PromisedUploads(t.Context(), tp.TopicID)
	if err != nil || len(promised) != 1 || promised[0].End != end {
		t.Errorf("promised: %+v, %v; the log ends at %d", promised, err, end)
	}
}

// TestAWantedCopyDoesNotPause: compaction was faster than the upload, so the copy has to be
// replaced. The leader has just done that, and would pause for years. But a fork waits.
func TestAWantedCopyDoesNotPause(t *testing.T) {
	t.Parallel()
	l := startLedger(t, map[string]string{"varve.upload.max.age.ms": "9000000000000000"})
	tp := l.partition.Key()
	overwrite := func() {
		for range 2 {
			l.put("value", "key")
			l.seal()
		}
		l.compact()
	}
	isCopied := func() bool { return l.copied("compacted") == l.partition.Log().End() }

	overwrite()
	l.runUntil(isCopied)

	overwrite()
	must(t, l.store.WantUploads(t.Context(), tp.TopicID, []int32{tp.Partition}))
	l.runUntil(isCopied)
}
