package commitlog_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
)

// TestEraseKeepsAllElse: batches of every codec have the key beside others, alone, and in a
// transaction that is aborted. Only its records below the end go. Producers and transactions are
// what they were, also when the log is opened again.
func TestEraseKeepsAllElse(t *testing.T) {
	for _, codec := range []record.Codec{record.None, record.Gzip, record.Snappy, record.LZ4, record.Zstd} {
		t.Run(codec.String(), func(t *testing.T) {
			path := t.TempDir()
			topic := uuid.New()
			dir, l := openToErase(t, path, topic)
			fillToErase(t, l, codec)
			producers := l.Producers()

			erasure := commitlog.Erasure{End: 7, Matches: func(key []byte) bool { return string(key) == "ada" }}
			search := commitlog.Search{Erasure: erasure}
			holders, err := search.Find(t.Context(), l)
			want := commitlog.Hits{Records: 4, FirstOffset: 0, LastOffset: 6}
			if err != nil || len(holders) != 1 || holders[0].Hits != want {
				t.Fatalf("found %+v, %v", holders, err)
			}
			if err := l.Erase(t.Context(), 0, erasure); err != nil {
				t.Fatal(err)
			}
			if holders, err := search.Find(t.Context(), l); err != nil || holders != nil {
				t.Errorf("found again %+v, %v", holders, err)
			}
			checkErased(t, l, producers)

			if err := dir.Close(); err != nil {
				t.Fatal(err)
			}
			_, l = openToErase(t, path, topic)
			checkErased(t, l, producers)
		})
	}
}

func openToErase(t *testing.T, path string, topic uuid.UUID) (*commitlog.Dir, *commitlog.Log) {
	t.Helper()
	dir, err := commitlog.OpenDir(path, commitlog.DirOptions{NodeID: 1, Durability: commitlog.Async})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = dir.Close() })
	l, err := dir.OpenLog("people-0", topic, commitlog.DefaultConfig(), func(int64) {})
	if err != nil {
		t.Fatal(err)
	}
	return dir, l
}

// fillToErase writes one sealed segment. The timestamp of a record is its offset after now.
func fillToErase(t *testing.T, l *commitlog.Log, codec record.Codec) {
	t.Helper()
	now := time.Now()
	write := func(b record.Batch) {
		if _, err := l.Append(b, 0, now); err != nil {
			t.Fatal(err)
		}
	}
	batch := func(producer int64, sequence int32, keys ...string) record.Batch {
		b := &record.Builder{Codec: codec, ProducerID: producer, BaseSequence: sequence, Transactional: producer == 2}
		for i, key := range keys {
			b.Add(eraseBegan+l.End()+int64(i), []byte(key), []byte("v"), record.Header{Key: "of", Value: []byte(key)})
		}
		return b.Build()
	}

	write(batch(1, 0, "ada", "bob", "ada"))
	write(batch(2, 0, "ada"))
	write(batch(2, 1, "eve"))
	write(record.NewMarker(2, 0, record.Marker{}, eraseBegan))
	write(batch(1, 3, "ada", "ada"))
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
}

var eraseBegan = time.Now().UnixMilli()

func checkErased(t *testing.T, l *commitlog.Log, producers []commitlog.ProducerInfo) {
	t.Helper()
	sealed, err := l.OpenSealed(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer sealed.Release()
	data := make([]byte, sealed.Bytes)
	if _, err := sealed.Log.ReadAt(data, 0); err != nil {
		t.Fatal(err)
	}

	got := ""
	for b, rest, err := record.Split(data); err == nil; b, rest, err = record.Split(rest) {
		got += fmt.Sprintf("[%d-%d", b.BaseOffset(), b.LastOffset())
		_ = b.Walk(0, func(r *record.Record) error {
			if headers, _ := record.ParseHeaders(r); !b.Control() {
				got += fmt.Sprintf(" %d %s=%s@%d %s", r.Offset(b), r.Key, r.Value, r.Timestamp(b)-eraseBegan, headers)
			}
			return nil
		})
		got += "]"
	}
	if want := "[0-2 1 bob=v@1 [{of bob}]][3-3][4-4 4 eve=v@4 [{of eve}]][5-5][6-7 7 ada=v@7 [{of ada}]]"; got != want {
		t.Errorf("the log has\n%s, want\n%s", got, want)
	}

	aborted, err := l.Aborted(0, l.End())
	if err != nil || len(aborted) != 1 || aborted[0].FirstOffset != 3 || aborted[0].LastOffset != 5 {
		t.Errorf("aborted: %+v, %v", aborted, err)
	}
	if now := l.Producers(); !reflect.DeepEqual(now, producers) {
		t.Errorf("producers %+v, were %+v", now, producers)
	}
}

// TestErasedBatchesDoNotPassForCompacted: a follower copies batches that lack records. Its log
// counts as compacted only if compaction has taken one, before an erasure or after it.
func TestErasedBatchesDoNotPassForCompacted(t *testing.T) {
	type step func(b record.Batch) (record.Batch, error)
	erase := func(key string) step {
		return commitlog.Erasure{End: 3, Matches: func(k []byte) bool { return string(k) == key }}.Apply
	}
	compact := func(b record.Batch) (record.Batch, error) {
		out, _, err := record.Filter(b, func(r *record.Record) bool { return string(r.Key) != "bob" })
		return out, err
	}
	empty := func(b record.Batch) (record.Batch, error) { return record.Empty(b), nil }

	for name, c := range map[string]struct {
		steps   []step
		thinned int64
	}{
		"erased":                 {[]step{erase("ada")}, 0},
		"all erased":             {[]step{erase("ada"), erase("bob"), erase("eve")}, 0},
		"compacted, then erased": {[]step{compact, erase("ada")}, 3},
		"erased, then compacted": {[]step{erase("ada"), compact}, 3},
		"erased, then emptied":   {[]step{erase("ada"), empty}, 3},
	} {
		builder := record.NewBuilder()
		builder.LeaderEpoch = 0
		for _, key := range []string{"ada", "bob", "eve"} {
			builder.Add(eraseBegan, []byte(key), []byte("v"))
		}
		b := builder.Build()
		for _, step := range c.steps {
			var err error
			if b, err = step(b); err != nil {
				t.Fatal(err)
			}
		}

		_, l := openToErase(t, t.TempDir(), uuid.New())
		if err := l.AppendReplicated(b, 0); err != nil || l.Thinned() != c.thinned {
			t.Errorf("%s: thinned up to %d, want %d: %v", name, l.Thinned(), c.thinned, err)
		}
	}
}

// A batch whose keys cannot be compared now, as while the schema registry is away, must not pass for a clean one.
func TestAnErasureFailsWithItsMatcher(t *testing.T) {
	t.Parallel()
	b := record.NewBuilder().Add(0, []byte("a"), nil).Build()
	for _, failingCall := range []int{1, 2} { // of the search, and of the rewrite
		calls := 0
		e := commitlog.Erasure{End: 1, LeaderEpoch: math.MaxInt32, MatchesRecord: func(*record.Record) (bool, error) {
			calls++
			if calls == failingCall {
				return false, context.DeadlineExceeded
			}
			return true, nil
		}}
		if _, err := e.Apply(b); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("call %d has failed: %v", failingCall, err)
		}
	}
}
