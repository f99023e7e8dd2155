package tiering_test

import (
	"testing"

	"varve/internal/base/blame"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestRetentionOnDisksAloneIsInTheLedger: a topic has nothing in the bucket, and its records
// expire. The ledger says so. Removals of the same day share an entry, also after hours without
// one, and the next day has its own.
func TestRetentionOnDisksAloneIsInTheLedger(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{"remote.storage.enable": "false", "retention.ms": "1"})

	for i, want := range []struct {
		entries int
		base    int64 // of the newest one
	}{{1, 0}, {1, 0}, {2, 20}} {
		end := int64(10 * (i + 1))
		s.append(1000)
		s.runUntil(func() bool { return s.partition.Offsets().LogStart == end })

		ledger, err := s.store.LedgerOf(t.Context(), "events")
		if err != nil || len(ledger) != want.entries {
			t.Fatalf("up to offset %d the ledger has %+v, %v", end, ledger, err)
		}
		cause := blame.Cause{Who: "broker 1", Why: metadata.ReasonAge}
		if e := ledger[0]; e.Cause != cause || e.BaseOffset != want.base || e.EndOffset != end {
			t.Fatalf("up to offset %d the newest entry is %+v", end, e)
		}
		testpg.Exec(t, s.database, `UPDATE removal
			SET first_at = first_at - interval '13 hours', last_at = last_at - interval '13 hours'`)
	}
}
