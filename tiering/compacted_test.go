package tiering_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
)

// A ledger is a topic's keys and values in the order of their offsets: what compaction must not
// change for whoever reads the topic from the beginning.
type ledger struct {
	*stack
	entries []entry
	now     time.Time // of compaction
}

type entry struct {
	offset int64
	key    string
	value  []byte // nil: a tombstone
}

// startLedger starts a compacted topic, of which the bucket gets a copy. Nobody else compacts it.
func startLedger(t *testing.T, set map[string]string, adjust ...func(*tiering.Config)) *ledger {
	t.Helper()
	all := map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "3600000",
		"varve.upload.max.age.ms": "1", "segment.bytes": "1048576"}
	maps.Copy(all, set)

	// Whoever reads an old copy finds its objects.
	adjust = append([]func(*tiering.Config){func(c *tiering.Config) { c.DeleteGrace = time.Hour }}, adjust...)
	return &ledger{stack: startStack(t, all, adjust...), now: time.Now()}
}

// put appends a batch of keys with the same value; an empty one stands for a tombstone.
func (l *ledger) put(value string, keys ...string) {
	l.t.Helper()
	var v []byte
	if value != "" {
		v = []byte(value)
	}
	b := record.NewBuilder()
	at := l.partition.Log().End()
	for i, k := range keys {
		b.Add(time.Now().UnixMilli(), []byte(k), v)
		l.entries = append(l.entries, entry{at + int64(i), k, v})
	}
	if _, err := l.partition.Append(b.Build(), -1, time.Now()); err != nil {
		l.t.Fatal(err)
	}
	eventually(l.t, func() bool { return l.partition.Offsets().HighWatermark == at+int64(len(keys)) })
}

// compact compacts all that is sealed, two hours after the last time: tombstones that this finds
// for the second time go.
func (l *ledger) compact() {
	l.t.Helper()
	l.now = l.now.Add(2 * time.Hour)
	log := l.partition.Log()

	// A sealed segment is compacted once its index files are written.
	segments := log.Segments()
	var dirty commitlog.Dirty
	eventually(l.t, func() bool {
		must(l.t, l.tier.ShipTail(l.t.Context())) // compaction stays below what is shipped
		dirty = log.Dirty(l.partition.Offsets().LastStable, l.now)
		return dirty.To >= segments[len(segments)-1].BaseOffset
	})
	if _, err := log.Clean(dirty, commitlog.CleanOptions{Now: l.now, MapBytes: 1 << 20}); err != nil {
		l.t.Fatal(err)
	}
}

// below returns the last value of each key below offset.
func (l *ledger) below(end int64) map[string]string {
	last := map[string]string{}
	for _, e := range l.entries {
		if e.offset >= end {
			break
		}
		if e.value == nil {
			delete(last, e.key)
		} else {
			last[e.key] = string(e.value)
		}
	}
	return last
}

// replayed returns the last values of the keys in a run of batches.
func replayed(t *testing.T, data []byte) map[string]string {
	t.Helper()
	last := map[string]string{}
	for len(data) > 0 {
		b, rest, err := record.Split(data)
		must(t, err)
		data = rest
		if err := b.Walk(0, func(r *record.Record) error {
			if r.Value == nil {
				delete(last, string(r.Key))
			} else {
				last[string(r.Key)] = string(r.Value)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return last
}

// copied checks that the copy in the bucket is a state that the topic may have, and returns where
// it ends.
func (l *ledger) copied(when string) (end int64) {
	l.t.Helper()
	var data []byte
	for _, row := range l.live() {
		if end > 0 && row.BaseOffset != end {
			l.t.Fatalf("%s: the copy has a gap from %d to %d", when, end, row.BaseOffset)
		}
		data = append(data, l.object(row)...)
		end = row.EndOffset
	}
	if got, want := replayed(l.t, data), l.below(end); !maps.Equal(got, want) {
		l.t.Fatalf("%s: up to offset %d the copy says %v, want %v", when, end, got, want)
	}
	return end
}

// copyBytes is how large the copy is.
func (l *ledger) copyBytes() (n int64) {
	for _, row := range l.live() {
		n += row.LogBytes
	}
	return n
}

// TestACopyOfACompactedLog: keys are written several times, uploaded, compacted and uploaded again.
// The bucket has their last values all the time, and what compaction removed leaves it.
func TestACopyOfACompactedLog(t *testing.T) {
	t.Parallel()
	l := startLedger(t, nil)
	for round := range 4 {
		for i := range 5 {
			l.put(fmt.Sprint("round ", round, strings.Repeat("x", 1000)), "all", fmt.Sprint("key ", i))
			l.seal()
		}
		l.put("", fmt.Sprint("key ", round))
		l.seal()
		l.runUntil(func() bool { return l.copied("uploaded") == l.partition.Log().End() })

		l.compact()
		l.put("next", "another")
		l.seal()
		l.runUntil(func() bool {
			end := l.copied("compacted")
			return end == l.partition.Log().End() && l.copyBytes() < 2*l.partition.Log().Size()
		})
		if start := l.partition.Offsets().LocalStart; start > 0 {
			t.Fatalf("the local log begins at %d", start)
		}
	}
}

// TestTheCopyIsAlwaysOneState: whatever comes when, nobody finds a copy that lacks a key, or that
// has a value again that was deleted.
func TestTheCopyIsAlwaysOneState(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	l := startLedger(t, nil)
	l.runConcurrently()
	for step := range 150 {
		switch n := rnd.IntN(20); {
		case n < 12:
			value := fmt.Sprint("step ", step)
			if n < 5 {
				value = ""
			}
			l.put(value, fmt.Sprint(rnd.IntN(6)), fmt.Sprint(rnd.IntN(6)))
		case n < 15:
			l.seal()
		case n < 19:
			l.compact()
		default:
			l.raiseEpochs()
		}
		l.copied(fmt.Sprint("step ", step))
	}

	l.put("the end", "last")
	l.seal()
	eventually(t, func() bool { return l.copied("the end") == l.partition.Log().End() })
}

// TestALogThatWasCompactedElsewhere: a new leader has copied its log from one that was compacted,
// and does not know that. The copy, which has a value that was deleted there, gets no part of it.
func TestALogThatWasCompactedElsewhere(t *testing.T) {
	t.Parallel()
	l := startLedger(t, nil)
	l.put("old", "deleted")
	l.seal()
	l.runUntil(func() bool { return l.copied("uploaded") == 1 })

	l.put("", "deleted")
	for range 3 {
		l.put("more", "more")
		l.seal()
		l.compact()
	}
	log := l.partition.Log()
	end := log.End()
	data := l.read(0, end)
	if bytes.Contains(data, []byte("deleted")) {
		t.Fatal("the tombstone is still there")
	}
	must(t, log.Reset(0, nil, nil))
	must(t, log.AppendReplicated(data, l.partition.LeaderEpoch()))
	must(t, log.Roll())

	l.runUntil(func() bool { return l.copied("uploaded again") == end })
}

// interrupted is a manifest that does something before segments are replaced.
type interrupted struct {
	tiering.Manifest
	before func() error
}

func (m *interrupted) ReplaceSegments(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, old []uuid.UUID, by []metadata.RemoteSegment, reason string) error {
	if err := m.before(); err != nil {
		return err
	}
	return m.Manifest.ReplaceSegments(ctx, tp, self, leaderEpoch, old, by, reason)
}

// TestAReplacementIsInterrupted: the broker dies between the upload and the replacement, or another
// leader epoch begins there. The old copy counts until there is a new one, and nothing stays of the
// attempt.
func TestAReplacementIsInterrupted(t *testing.T) {
	t.Parallel()
	for name, breaks := range map[string]func(l *ledger, kill func()) error{
		"killed":        func(_ *ledger, kill func()) error { kill(); return errFrail },
		"another epoch": func(l *ledger, _ func()) error { l.raiseEpochs(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startLedger(t, nil, func(c *tiering.Config) { c.DeleteGrace = time.Nanosecond })
			for i := range 10 {
				l.put(fmt.Sprint(i, strings.Repeat("x", 1000)), "a", "b")
				l.seal()
			}
			l.awaitLive(10)
			old := l.live()

			ctx, kill := context.WithCancel(t.Context())
			defer kill()
			l.bucket.Manifest = &interrupted{l.store, func() error { return breaks(l, kill) }}
			l.compact()
			eventually(t, func() bool { return l.tier.UploadOnce(ctx, l.partition) != nil })
			if end := l.copied("after the attempt"); end != 20 || !slices.Equal(ids(l.live()), ids(old)) {
				t.Errorf("the copy ends at %d: %+v", end, l.live())
			}

			l.bucket.Manifest = l.store
			l.expireIntents()
			l.runUntil(func() bool { return l.copyBytes() < 5000 && len(l.objects()) == 2*len(l.live()) })
			if end := l.copied("in the end"); end != 20 {
				t.Errorf("the copy ends at %d", end)
			}
		})
	}
}

func ids(rows []metadata.RemoteSegment) (out []uuid.UUID) {
	for i := range rows {
		out = append(out, rows[i].ID)
	}
	return out
}

// TestWhatIsTheSameIsNotUploadedAgain: of a log that is compacted in one place, the rest stays in
// the bucket as it is.
func TestWhatIsTheSameIsNotUploadedAgain(t *testing.T) {
	t.Parallel()
	l := startLedger(t, map[string]string{"internal.segment.bytes": "3000"})
	l.put(strings.Repeat("x", 2500), "stays")
	l.seal()
	for range 4 {
		l.put(strings.Repeat("y", 2500), "changes")
		l.seal()
	}
	l.awaitLive(5)
	first := l.live()[0].ID
	l.compact()
	l.runUntil(func() bool { return l.copied("compacted") == 5 && l.copyBytes() < 6000 })
	if l.live()[0].ID != first {
		t.Error("the first segment was uploaded again")
	}
}

// TestACopiedSegmentStandsAlone: a segment was uploaded together with others. Another topic gets
// it, and a restore does not look for the others there.
func TestACopiedSegmentStandsAlone(t *testing.T) {
	t.Parallel()
	l := startLedger(t, nil)
	for range 4 {
		l.put(strings.Repeat("x", 1000), "key")
		l.seal()
	}
	l.runUntil(func() bool { return l.copied("uploaded") == 4 })
	l.compact()
	l.runUntil(func() bool { return l.copied("compacted") == 4 && l.copyBytes() < 2000 })

	rows := l.live()
	from := rows[len(rows)-1]
	if b, err := tiering.Describe(t.Context(), l.bucket, from); err != nil || !slices.Equal(b.Copy, ids(rows)) {
		t.Fatalf("%+v, %v", b, err)
	}
	to := from
	to.ID = uuid.New()
	to.TopicPartition.TopicID = uuid.New()
	to, err := publisherOf(l.bucket).CopySegment(t.Context(), metadata.SegmentCopy{From: from, To: to}, "other")
	must(t, err)
	if b, err := tiering.Describe(t.Context(), l.bucket, to); err != nil || b.Copy != nil {
		t.Errorf("%+v, %v", b, err)
	}
}

// loseDisk empties the disk, and begins the log as a replica does that has only the bucket.
func (l *ledger) loseDisk() {
	l.t.Helper()
	end, epochs, producers, err := l.tier.Restored(l.t.Context(), l.partition.Key())
	if err == nil {
		err = l.partition.Log().Reset(end, epochs, producers)
	}
	must(l.t, err)
}

// TestALogComesBackFromItsCopy: the disk is lost. The log is on it again as soon as there is room,
// with the last values of its keys, and is compacted and uploaded as before.
func TestALogComesBackFromItsCopy(t *testing.T) {
	t.Parallel()
	l := startLedger(t, nil)
	for i := range 20 {
		l.put(fmt.Sprint(i, strings.Repeat("x", 1000)), fmt.Sprint(i%5), fmt.Sprint(i))
		l.seal()
		if i == 12 {
			l.compact()
		}
	}
	l.runUntil(func() bool { return l.copied("uploaded") == 40 })
	l.loseDisk()

	l.free.Store(5000)
	l.passes(5)
	if start := l.partition.Offsets().LocalStart; start != 40 {
		t.Errorf("there is no room, and the log begins at %d", start)
	}
	l.free.Store(1 << 40)
	l.runUntil(func() bool { return l.partition.Offsets().LocalStart == 0 })
	if got := replayed(t, l.read(0, 40)); !maps.Equal(got, l.below(40)) {
		t.Errorf("the log says %v", got)
	}

	l.put("", "1", "2")
	l.seal()
	l.compact()
	l.compact()
	l.put("after", "3")
	l.seal()
	l.runUntil(func() bool { return l.copied("in the end") == 43 })
	if got := replayed(t, l.read(0, 43)); !maps.Equal(got, l.below(43)) {
		t.Errorf("after compaction the log says %v", got)
	}
}

// TestATopicIsNotCompactedAnyMore: a deleted key does not come back when old segments leave the
// disk, because the bucket has the log as it is by then.
func TestATopicIsNotCompactedAnyMore(t *testing.T) {
	t.Parallel()
	l := startLedger(t, nil)
	l.put("old", "deleted")
	l.seal()
	l.put("kept", "kept")
	l.seal()
	l.put("", "deleted")
	l.seal()
	l.runUntil(func() bool { return l.copied("uploaded") == 3 })

	// The tombstone is gone from the disk, and the bucket has the old value still.
	l.set("remote.log.copy.disable", "true")
	for range 3 {
		l.compact()
		l.put("more", "more")
		l.seal()
	}

	l.set("local.retention.ms", "1")
	l.set("retention.ms", "-1")
	l.set("cleanup.policy", "delete")
	l.passes(5)
	if start := l.partition.Offsets().LocalStart; start > 0 {
		t.Fatalf("the log begins at %d, and the bucket has another state", start)
	}
	l.set("remote.log.copy.disable", "false")
	l.runUntil(func() bool { return l.partition.Offsets().LocalStart == l.partition.Log().End() })
	if end := l.copied("the history"); end != l.partition.Log().End() {
		t.Errorf("the bucket has it up to %d", end)
	}
}

// TestATopicGetsCompacted: what only the bucket has comes back to the disk, and is compacted with
// the rest.
func TestATopicGetsCompacted(t *testing.T) {
	t.Parallel()
	l := startLedger(t, map[string]string{"cleanup.policy": "delete", "local.retention.ms": "1", "retention.ms": "-1"})
	for i := range 10 {
		l.put(fmt.Sprint(i, strings.Repeat("x", 1000)), "a", "b")
		l.seal()
	}
	l.runUntil(func() bool { return l.partition.Offsets().LocalStart == 20 })
	l.set("cleanup.policy", "compact")
	l.runUntil(func() bool { return l.partition.Offsets().LocalStart == 0 })
	l.compact()
	l.runUntil(func() bool { return l.copied("compacted") == 20 && l.copyBytes() < 5000 })
}

// TestRetentionOfACompactedLog: with compact,delete the log decides what goes, and its copy
// follows.
func TestRetentionOfACompactedLog(t *testing.T) {
	t.Parallel()
	l := startLedger(t, map[string]string{"cleanup.policy": "compact,delete", "retention.bytes": "2500"})
	for i := range 10 {
		l.put(strings.Repeat("x", 1000), fmt.Sprint(i))
		l.seal()
	}
	l.runUntil(func() bool {
		live := l.live()
		o := l.partition.Offsets()
		return o.LogStart == 7 && o.LocalStart == 7 && len(live) == 3 && live[0].BaseOffset == 7
	})
}

// TestNoCopyIsWanted: a compacted topic stays out of the bucket if that is said of the broker or
// of the topic.
func TestNoCopyIsWanted(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{tierCompacted: "false", "remote.storage.enable": "false"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := startLedger(t, map[string]string{name: value})
			l.put("value", "key")
			l.seal()
			l.passes(5)
			if n := testpg.Count(t, l.database, `SELECT count(*) FROM remote_segment`); n > 0 {
				t.Errorf("%d uploads", n)
			}
		})
	}
}

// TestCopiesAreSwitchedOff: the copy stays as it is while the log goes on and is compacted. When
// copies are wanted again, it is a state of the log as before.
func TestCopiesAreSwitchedOff(t *testing.T) {
	t.Parallel()
	l := startLedger(t, nil)
	l.put("old", "deleted", "kept")
	l.seal()
	l.runUntil(func() bool { return l.copied("uploaded") == 2 })
	old := l.live()

	l.switchCopies(false)
	l.put("", "deleted")
	l.seal()
	for range 3 {
		l.compact()
		l.put("more", "more")
		l.seal()
	}
	l.passes(5)
	if live := l.live(); !slices.Equal(ids(live), ids(old)) {
		t.Errorf("the copy has changed: %+v", live)
	}
	if start := l.partition.Offsets().LocalStart; start > 0 {
		t.Errorf("the log begins at %d", start)
	}

	l.switchCopies(true)
	l.runUntil(func() bool { return l.copied("switched on") == l.partition.Log().End() })
}

// TestADamagedCopyIsReplaced: no disk has the bytes of the damaged object any more, or the log has
// the very same ones. Verify accepts the new copy, also its segment of which nothing is left.
func TestADamagedCopyIsReplaced(t *testing.T) {
	t.Parallel()
	l := startLedger(t, map[string]string{"internal.segment.bytes": "3000"})
	for _, key := range []string{"a", "b", "c", "a"} {
		l.put(strings.Repeat("x", 2500), key)
		l.seal()
	}
	l.runUntil(func() bool { return l.copied("uploaded") == 4 })
	l.compact()

	for i, what := range []string{"compacted since", "still the same"} {
		damaged := l.live()[i]
		l.spoil(tiering.LogKey(&damaged), flipped)
		l.report(damaged)
		l.runUntil(func() bool { return !slices.Contains(ids(l.live()), damaged.ID) })
		l.copied(what)
		for _, row := range l.live() {
			err := tiering.Verify(t.Context(), l.bucket, &row, func(r io.Reader) io.Reader { return r })
			if err != nil {
				t.Errorf("%s: [%d, %d): %v", what, row.BaseOffset, row.EndOffset, err)
			}
		}
	}
}
