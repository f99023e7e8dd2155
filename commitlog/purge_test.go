package commitlog

import (
	"testing"
	"time"

	"varve/commitlog/record"
)

// TestPurgedChangesWhenATombstoneGoes, also one below another that has gone before.
func TestPurgedChangesWhenATombstoneGoes(t *testing.T) {
	t.Parallel()
	cfg := compacted()
	l := openLog(t, openDir(t, t.TempDir(), DirOptions{NodeID: 1}), "topic-0", cfg)
	now := time.UnixMilli(1_700_000_000_000)
	write := func(key string, value []byte) {
		mustAppend(t, l, record.NewBuilder().Add(now.UnixMilli(), []byte(key), value).Build(), 1)
	}
	pass := func(after time.Duration) Purge {
		write("other", []byte("v"))
		if _, err := l.RollIfDue(time.Now(), -1); err != nil {
			t.Fatal(err)
		}
		clean(t, l, now.Add(after), 1<<20)
		return l.Purged()
	}

	none := l.Purged()
	write("late", nil)
	if got := pass(0); got != none {
		t.Fatalf("%+v while the tombstone stays", got)
	}

	cfg.Compaction.DeleteRetention = time.Second
	l.SetConfig(cfg)
	write("early", nil)
	end := l.End()
	pass(0)
	first := pass(time.Minute)
	if first.End != end {
		t.Fatalf("purged below %d, not %d", first.End, end)
	}
	if got := pass(2 * time.Hour); got.End != end || got == first {
		t.Errorf("%+v after the earlier tombstone has gone, %+v before", got, first)
	}
}
