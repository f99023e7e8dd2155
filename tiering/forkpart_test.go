package tiering_test

import (
	"bytes"
	"errors"
	"hash/crc32"
	"math"
	"os"
	"testing"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering"
)

// insideChunk is an offset of twoChunks between two batches of its second chunk.
const insideChunk = 5

// twoChunks returns a partition with one segment. Its first chunk has offsets 0 and 1. Timestamps
// are out of order: the greatest ones are at offset 0 and behind insideChunk.
func twoChunks(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, nil, 32<<20)
	r.append(t, 1, 900, 100)
	r.append(t, 1, 50, 4<<20)
	for _, ms := range []int64{100, 300, 200, 1000, 400} {
		r.append(t, 1, ms, 100)
	}
	r.seal(t)
	r.upload(t)
	return r
}

// checkBytes checks that reader has for r what the log of the original has below end, and no more.
func (r *rig) checkBytes(t *testing.T, reader *tiering.Reader, end int64) {
	t.Helper()
	var got []byte
	for next := int64(0); next < end; {
		s, err := read(t, reader, r.tp, next, math.MaxInt64, 8<<20)
		must(t, err)
		var whole []byte
		whole, next = wholeBatches(t, collect(t, &s))
		got = append(got, whole...)
	}
	if want := r.local(t, 0, end); !bytes.Equal(got, want) {
		t.Errorf("%d bytes below offset %d, want %d, or others", len(got), end, len(want))
	}
}

// TestAForkBetweenBatchesWritesNothing: a partition is forked between any two batches, and the fork
// again. One broker serves all of them from one cache, and each gets its own records, whichever is
// read first. No fork shows a record behind its cut.
func TestAForkBetweenBatchesWritesNothing(t *testing.T) {
	t.Parallel()
	r := twoChunks(t)
	all := r.local(t, 0, r.rows.end())
	for end := int64(1); end < r.rows.end(); end++ {
		fork := r.forkMeasured(t, all, end)
		fork.checkBytes(t, fork.reader, end)
		r.checkBytes(t, fork.reader, r.rows.end())

		r.checkBytes(t, r.reader, r.rows.end())
		fork.checkBytes(t, r.reader, end)
	}

	// A fork of all of a fork needs to read nothing.
	fork := r.fork(t, insideChunk)
	f := tiering.NewForker(r.bucket, r.manifests, 0)
	defer f.Close()
	gets := r.bucket.gets()
	branch, err := f.Branch(t.Context(), fork.rows.all(), 0, insideChunk, r.tp.TopicID, "again")
	if err != nil || len(branch.Copies) != 1 || r.bucket.gets() != gets {
		t.Errorf("%+v, %v after %d reads", branch, err, r.bucket.gets()-gets)
	}
	fork.forkMeasured(t, all, insideChunk).checkBytes(t, r.reader, insideChunk)
	fork.forkMeasured(t, all, insideChunk-1).checkBytes(t, r.reader, insideChunk-1)
}

// TestTimesInAForkedChunk: the newest record of a chunk lies behind the cut. Look-ups by time find
// only records of the fork, and so do those in a copy of it.
func TestTimesInAForkedChunk(t *testing.T) {
	t.Parallel()
	fork := twoChunks(t).fork(t, insideChunk)
	for _, r := range []*rig{fork, fork.copyOf(t, fork.rows.all())} {
		for from, want := range []int64{0, 3, 3, 3, 4} {
			at, found, err := r.reader.MaxTimestamp(t.Context(), r.tp, int64(from))
			if err != nil || !found || at.Offset != want {
				t.Errorf("the newest record from %d on: %+v, %v, %v, want offset %d", from, at, found, err, want)
			}
		}
		for ms, want := range map[int64]commitlog.TimestampOffset{
			250: {Timestamp: 300, Offset: 3, LeaderEpoch: 3}, 301: {}, 901: {}} {
			at, _, err := r.reader.OffsetForTimestamp(t.Context(), r.tp, ms, 1)
			if err != nil || at != want {
				t.Errorf("the first record since %d: %+v, %v, want %+v", ms, at, err, want)
			}
		}
	}
}

// TestDamageInAForkedChunk: a fork is read without the index of its object, and in spite of damage
// behind its cut. Damage before the cut is noticed, also where no batch's checksum covers it.
func TestDamageInAForkedChunk(t *testing.T) {
	t.Parallel()
	r := twoChunks(t)
	fork := r.fork(t, insideChunk)
	part := &fork.rows.all()[0]

	index := r.object(t, tiering.IdxKey(part))
	must(t, os.Rename(index, index+".away"))
	fork.checkBytes(t, r.reader, insideChunk)
	must(t, os.Rename(index+".away", index))
	r.checkBytes(t, r.reader, r.rows.end())

	flip := func(at int64) {
		data, err := os.ReadFile(r.object(t, tiering.LogKey(part)))
		must(t, err)
		data[at] ^= 1
		must(t, os.WriteFile(r.object(t, tiering.LogKey(part)), data, 0o600))
	}
	flip(part.LogBytes)
	fork.checkBytes(t, r.newReader(t, 32<<20), insideChunk)
	must(t, r.verify(t, part))

	const leaderEpochAt = 15 // in a batch
	flip(int64(len(r.local(t, 0, insideChunk-1))) + leaderEpochAt)
	_, err := read(t, r.newReader(t, 32<<20), fork.tp, insideChunk-1, insideChunk, 1<<20)
	if !errors.Is(err, tiering.ErrChecksum) {
		t.Errorf("the read: %v", err)
	}
	if err := r.verify(t, part); !errors.Is(err, tiering.ErrChecksum) {
		t.Errorf("the verification: %v", err)
	}
}

// TestAnAbortBehindTwoParts: a fork divides a batch of an open transaction, and is forked behind
// that batch. So the marker is two segments behind the first records of the transaction. A copy of
// only the first segment shows none of them.
func TestAnAbortBehindTwoParts(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil, 32<<20)
	r.append(t, 1, 1, 100)
	for sequence := range int32(2) {
		b := record.NewBuilder()
		b.ProducerID = 7
		b.ProducerEpoch = 0
		b.BaseSequence = 2 * sequence
		b.Transactional = true
		r.appendBatch(t, b.Add(2, nil, []byte("open")).Add(2, nil, []byte("at the cut")).Build())
	}
	r.appendBatch(t, record.NewMarker(7, 0, record.Marker{Commit: true}, 3))
	r.seal(t)
	r.upload(t)

	const end = 4
	second := r.fork(t, end).fork(t, end)
	second.checkFork(t, r.local(t, 0, r.rows.end()), end)
	rows := second.rows.all()
	if len(rows) != 3 {
		t.Fatalf("%d segments", len(rows))
	}

	copied := second.copyOf(t, rows[:1])
	records, _ := committed(t, replay(t, copied.reader, copied.tp, 0, rows[0].EndOffset, 1<<20), copied.aborted(t))
	if len(records) != 1 {
		t.Errorf("%d records count as committed", len(records))
	}
}

// TestAForkBehindTheLastBatch: compaction has removed the last records of a segment, and a fork
// ends among them. It shares all bytes, but not the leader epoch that began behind its cut.
func TestAForkBehindTheLastBatch(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil, 32<<20)
	r.append(t, 2, 1, 100)
	r.seal(t)
	r.upload(t)

	row := r.rows.all()[0]
	data, err := os.ReadFile(r.object(t, tiering.IdxKey(&row)))
	must(t, err)
	bundle, err := tiering.Decode(data)
	must(t, err)
	row.EndOffset = 10
	bundle.Segment = row
	bundle.LeaderEpochs = append(bundle.LeaderEpochs, commitlog.EpochEntry{Epoch: 4, StartOffset: 8})
	data = bundle.Encode()
	row.IdxBytes = int64(len(data))
	r.put(t, tiering.IdxKey(&row), bytes.NewReader(data), row.IdxBytes, crc32.Checksum(data, castagnoli))
	r.put(t, tiering.LogKey(&row), bytes.NewReader(r.local(t, 0, 2)), row.LogBytes, row.LogCRC32C)
	r.rows.set([]metadata.RemoteSegment{row})

	rows := r.fork(t, 5).rows.all()
	if len(rows) != 2 || rows[0].LogBytes != row.LogBytes || rows[1].LogBytes != record.HeaderSize {
		t.Fatalf("%+v", rows)
	}
	epochs, _, err := tiering.StateBehind(t.Context(), r.bucket, &rows[0])
	if err != nil || len(epochs) != 1 {
		t.Errorf("%+v, %v", epochs, err)
	}
}
