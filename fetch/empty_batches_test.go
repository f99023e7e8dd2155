package fetch

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/test/testwait"
)

// erasure takes the records with the key x.
var erasure = commitlog.Erasure{End: math.MaxInt64, LeaderEpoch: math.MaxInt32,
	Matches: func(key []byte) bool { return string(key) == "x" }}

// keyed returns a batch with a record for each letter of keys.
func keyed(b *record.Builder, keys string) record.Batch {
	for _, key := range keys {
		b.Add(1000, []byte{byte(key)}, []byte("value"))
	}
	return b.Build()
}

// batchesOf returns a batch for each word.
func batchesOf(words string) (batches []record.Batch) {
	for word := range strings.FieldsSeq(words) {
		batches = append(batches, keyed(record.NewBuilder(), word))
	}
	return batches
}

// erasedIn returns a fetcher, and the request for a partition that has the erased batches in a place: "memory", "file"
// or "bucket".
func erasedIn(t *testing.T, place string, batches []record.Batch) (*Fetcher, PartitionRequest) {
	t.Helper()
	f, p := started(t)
	h := newHistory(t, f)
	if place == "file" {
		segment(t, f, p[0], h, batches...)
		if err := p[0].Log().Erase(t.Context(), 0, erasure); err != nil {
			t.Fatal(err)
		}
		return f, ask(p[0], 0)
	}

	for i := range batches {
		var err error
		if batches[i], err = erasure.Apply(batches[i]); err != nil {
			t.Fatal(err)
		}
	}
	if place == "bucket" {
		archive(t, f, p[0], h, batches...)
		return f, ask(p[0], 0)
	}

	for _, b := range batches {
		if _, err := p[0].Append(b, -1, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	testwait.Until(t, patience, "durable", func() bool { return p[0].Offsets().HighWatermark == p[0].Log().End() })
	return f, ask(p[0], 0)
}

// fetched describes the response to req for each of the partitions: the batches as FIRST-LAST:KEYS, with # for the key
// of a marker, and the aborted transactions as PRODUCER@OFFSET.
func fetched(t *testing.T, f *Fetcher, req Request, partitions ...PartitionRequest) string {
	t.Helper()
	req.Partitions = partitions
	results := f.Fetch(t.Context(), &req)
	defer Release(results)

	var words []string
	for _, r := range results {
		data, err := r.Records.AppendTo(nil)
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
		for b, rest, err := record.Split(data); err == nil; b, rest, err = record.Split(rest) {
			words = append(words, describe(t, b))
		}
		if len(record.Whole(data)) < len(data) {
			words = append(words, "cut")
		}
		for _, txn := range r.Aborted {
			words = append(words, fmt.Sprintf("%d@%d", txn.ProducerID, txn.FirstOffset))
		}
	}
	return strings.Join(words, " ")
}

func describe(t *testing.T, b record.Batch) string {
	t.Helper()
	text := fmt.Sprintf("%d-%d:", b.BaseOffset(), b.LastOffset())
	err := b.Walk(0, func(r *record.Record) error {
		text += string(r.Key)
		return nil
	})
	if err != nil || !b.CheckCRC() || b.LeaderEpoch() != 3 {
		t.Fatalf("batch %q of leader epoch %d is damaged: %v", text, b.LeaderEpoch(), err)
	}
	return strings.NewReplacer("\x00\x00\x00\x00", "#", "\x00\x00\x00\x01", "#").Replace(text)
}

func TestEmptyBatchesAreOmitted(t *testing.T) {
	const all, twoEmpty = 1 << 20, 2*record.HeaderSize + 10
	for _, place := range []string{"memory", "file", "bucket"} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			f, p := erasedIn(t, place, batchesOf("x x x a x xx bx cc x xx"))
			for _, c := range []struct {
				name                            string
				offset                          int64
				bytes                           int
				stored, omitted, omittedForSome string // the last one with DeliversMarkers
			}{
				{"everything", 0, all, "0-0: 1-1: 2-2: 3-3:a 4-4: 5-6: 7-8:b 9-10:cc 11-11: 12-13:",
					"3-3:a 7-8:b 9-10:cc", "3-3:a 7-8:b 9-10:cc"},
				{"a run that fills the read", 0, twoEmpty, "0-0: 1-1: cut", "1-1:#", "-1-1:#"},
				{"one batch", 4, 1, "4-4:", "4-4:#", "3-4:#"},
				{"behind a batch's last record", 8, twoEmpty + 10, "7-8:b cut", "7-8:b", "7-8:b"},
				{"the end of the log", 11, all, "11-11: 12-13:", "13-13:#", "10-13:#"},
				{"within the last batch", 13, all, "12-13:", "13-13:#", "12-13:#"},
				{"behind it", 14, all, "", "", ""},
			} {
				p.Offset, p.MaxBytes = c.offset, c.bytes
				got := []string{
					fetched(t, f, Request{MaxBytes: all}, p),
					fetched(t, f, Request{MaxBytes: all, OmitEmpty: true}, p),
					fetched(t, f, Request{MaxBytes: all, OmitEmpty: true, DeliversMarkers: true}, p),
				}
				if want := []string{c.stored, c.omitted, c.omittedForSome}; !slices.Equal(got, want) {
					t.Errorf("%s: %q, want %q", c.name, got, want)
				}
			}
		})
	}
}

func TestOmittedBatchesCountAgainstTheLimits(t *testing.T) {
	t.Parallel()
	f, p := erasedIn(t, "memory", batchesOf(strings.Repeat("x ", 100)))
	got := fetched(t, f, Request{MaxBytes: 10 * record.HeaderSize, OmitEmpty: true}, p, p)
	if want := "9-9:#"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestNobodyWaitsForOmittedBytes(t *testing.T) {
	t.Parallel()
	f, p := erasedIn(t, "memory", batchesOf("a x x x b"))
	for _, p.Offset = range []int64{0, 1} {
		p.MaxBytes = 3 * record.HeaderSize
		req := &Request{MinBytes: p.MaxBytes, MaxBytes: p.MaxBytes, OmitEmpty: true, Partitions: []PartitionRequest{p}}
		results := f.Fetch(t.Context(), req)
		if !Enough(req, results) {
			t.Errorf("the fetch of offset %d would wait", p.Offset)
		}
		Release(results)
	}
}

func TestAbortedTransactionsBeginAtBatchesThatAreSent(t *testing.T) {
	inTransaction := func(producer int64, sequence int32, keys string) record.Batch {
		return keyed(&record.Builder{ProducerID: producer, BaseSequence: sequence, Transactional: true}, keys)
	}
	abort := func(producer int64) record.Batch { return record.NewMarker(producer, 0, record.Marker{}, 1000) }
	for _, place := range []string{"file", "bucket"} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			f, p := erasedIn(t, place, []record.Batch{inTransaction(7, 0, "x"), inTransaction(8, 0, "x"),
				inTransaction(9, 0, "a"), inTransaction(7, 1, "b"), abort(7), abort(8), abort(9),
				inTransaction(7, 2, "c"), record.NewMarker(7, 0, record.Marker{Commit: true}, 1000)})
			req := Request{MaxBytes: 1 << 20, ReadCommitted: true, OmitEmpty: true}
			got := fetched(t, f, req, p)
			if want := "2-2:a 3-3:b 4-4:# 5-5:# 6-6:# 7-7:c 8-8:# 9@2 7@3 8@5"; got != want {
				t.Errorf("%q, want %q", got, want)
			}

			p.MaxBytes = 1
			if got, want := fetched(t, f, req, p), "0-0:#"; got != want {
				t.Errorf("only an empty batch: %q, want %q", got, want)
			}
		})
	}
}

// TestAMarkerSpansNoMoreThanABatchCan: a mirror fills a gap with empty batches of a billion offsets each.
func TestAMarkerSpansNoMoreThanABatchCan(t *testing.T) {
	last := record.Empty(batchesOf("x")[0])
	last.SetBaseOffset(3 << 30)
	if got, want := markerPast(last, 5, true).LastOffset(), int64(4+math.MaxInt32); got != want {
		t.Errorf("the marker ends at offset %d, want %d", got, want)
	}
}
