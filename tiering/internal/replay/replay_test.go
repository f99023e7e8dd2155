package replay_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/config"
	"varve/metadata"
	"varve/tiering/file"
	"varve/tiering/internal/replay"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
)

var topicID, restored, abandoned = uuid.UUID{1}, uuid.UUID{2}, uuid.UUID{3}

// A rig is a bucket with the tails of one topic, and its manifest.
type rig struct {
	objstore.Bucket
	t    *testing.T
	next tail.Key

	gets, brokenBodies atomic.Int32 // of tail objects
	garbledGet         int32        // the one of gets whose bytes change in transit
	target             replay.Target
	configs            map[string]string // of the topic
	producersGoOn      bool
	afterIndex         func()
	refused            int32 // the partition whose segments fail

	mu   sync.Mutex
	live map[int32][]metadata.RemoteSegment
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	b, err := file.Open(t.Context(), &url.URL{Scheme: "file", Path: t.TempDir()})
	r := &rig{Bucket: b, t: t, live: map[int32][]metadata.RemoteSegment{}, afterIndex: func() {}, refused: -1}
	r.must(err)
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if strings.HasPrefix(key, tail.Prefix) {
		if r.gets.Add(1) == r.garbledGet {
			return io.NopCloser(bytes.NewReader(make([]byte, length))), nil
		}
		if r.brokenBodies.Add(-1) >= 0 {
			length /= 2
		}
	}
	return r.Bucket.Get(ctx, key, offset, length)
}

// history takes pairs of an epoch and its first offset.
func history(pairs ...int) (epochs []commitlog.EpochEntry) {
	for pair := range slices.Chunk(pairs, 2) {
		epochs = append(epochs, commitlog.EpochEntry{Epoch: int32(pair[0]), StartOffset: int64(pair[1])})
	}
	return epochs
}

var first = history(0, 0)

// sliceOf has a batch for each word, with a record for each letter. T5, C5 and A5 are a transactional
// record, a commit and an abort in the producer's epoch 5.
func sliceOf(partition int32, epochs []commitlog.EpochEntry, base int64, words string) tail.Slice {
	s := tail.Slice{TopicID: topicID, Partition: partition, LeaderEpoch: epochs[len(epochs)-1].Epoch, Epochs: epochs,
		BaseOffset: base, EndOffset: base}
	for word := range strings.FieldsSeq(words) {
		var batch record.Batch
		switch b := record.NewBuilder(); word[0] {
		case 'C', 'A':
			batch = record.NewMarker(7, int16(word[1]-'0'), record.Marker{Commit: word[0] == 'C'}, 1)
		case 'T':
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 7, int16(word[1]-'0'), 0, true
			batch = b.Add(1, nil, nil).Build()
		default:
			for _, letter := range []byte(word) {
				b.Add(1, nil, []byte{letter})
			}
			batch = b.Build()
		}
		batch.SetBaseOffset(s.EndOffset)
		batch.SetLeaderEpoch(segment.EpochAt(epochs, s.EndOffset))
		s.Batches, s.EndOffset = append(s.Batches, batch...), batch.LastOffset()+1
	}
	return s
}

// put stores the next object, after change has had its bytes.
func (r *rig) put(change func([]byte) []byte, all ...tail.Slice) {
	o := tail.Object{Slices: all,
		Topics: []tail.Topic{{ID: topicID, Name: "t", Partitions: 999, ReplicationFactor: 1, Configs: r.configs}}}
	data, err := o.Encode()
	r.must(err)
	data = change(data)
	r.must(r.Put(r.t.Context(), r.next.String(), bytes.NewReader(data),
		objstore.PutOptions{Size: int64(len(data)), CRC32C: crc32.Checksum(data, objstore.Castagnoli)}))
	r.next.Sequence++
}

func (r *rig) ship(epochs []commitlog.EpochEntry, base int64, words string) {
	r.put(bytes.Clone, sliceOf(0, epochs, base, words))
}

func flipLast(data []byte) []byte {
	data[len(data)-1] ^= 1
	return data
}

// replay describes partition 0 afterwards.
func (r *rig) replay() (text string) {
	ctx := r.t.Context()
	x, err := replay.ReadIndex(ctx, replay.Config{Bucket: r,
		Rank: func(id uuid.UUID) (int, bool) { return int(id[0]), id != abandoned }})
	r.must(err)
	r.afterIndex()
	var targets []*replay.Target
	for tp := (metadata.TopicPartition{TopicID: topicID}); x.LastLeader(tp) != nil; tp.Partition++ {
		t := r.target
		t.TopicPartition, t.Topic, t.Live = tp, "t", r.live[tp.Partition]
		targets = append(targets, &t)
	}
	o := replay.Restoring(r, objstore.Owner{}, r.t.TempDir(), r.adopt)
	o.ProducersGoOn = r.producersGoOn
	r.must(x.Replay(ctx, targets, o))
	if r.refused != 0 {
		r.must(targets[0].Err)
	}

	for _, row := range r.live[0] {
		r.must(segment.EachBatch(ctx, r, &row, func(b record.Batch) error {
			return b.Walk(1<<20, func(rec *record.Record) error { text += string(rec.Value); return nil })
		}))
	}
	if t := targets[0]; t.End < t.Shipped {
		text += fmt.Sprintf(" gap %d-%d", t.End, t.Shipped)
	}
	return text + strings.Repeat(" damage", len(x.Damaged()))
}

func (r *rig) adopt(_ context.Context, e metadata.SegmentEdit) error {
	if e.Partition.Partition == r.refused {
		return errors.New("interrupted")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.live[e.Partition.Partition] = append(r.live[e.Partition.Partition], e.Add...)
	return nil
}

func (r *rig) remove(sequence int64) {
	r.must(r.Delete(r.t.Context(), []string{tail.Key{Sequence: sequence}.String()}))
}

// Each story begins with an object that has a, b and c.
var stories = []struct {
	name, want string
	tell       func(r *rig)
}{
	{"overlaps", "abcde", func(r *rig) { r.ship(history(0, 0, 1, 4), 1, "b c d e") }},
	{"a gap", "abc gap 3-5", func(r *rig) { r.ship(first, 4, "e") }},
	{"a deposed leader has more", "aX", func(r *rig) { r.ship(history(0, 0, 1, 1), 1, "X") }},
	{"an empty opening slice", "ab", func(r *rig) { r.ship(history(0, 0, 1, 2), 2, "") }},
	{"a history that the last leader never had", "abc gap 3-6", func(r *rig) {
		r.ship(history(0, 0, 1, 3), 3, "X Y")
		r.ship(history(0, 0, 2, 5), 5, "f")
	}},
	{"an abandoned incarnation", "abc", func(r *rig) {
		r.next.Incarnation = abandoned
		r.ship(history(0, 0, 1000, 3), 3, "X")
	}},
	{"two restores give out one epoch", "abcd", func(r *rig) {
		r.ship(history(0, 0, 1000, 3), 3, "X Y")
		r.next.Incarnation = restored
		r.ship(history(0, 0, 1000, 3), 3, "d")
	}},
	{"only segments tell of a later history", "aX", func(r *rig) {
		r.ship(history(0, 0, 1000, 1), 1, "X")
		r.replay()
		r.remove(1)
	}},
	{"the segments are of an earlier history", "abc gap 3-4", func(r *rig) {
		r.replay()
		r.ship(history(0, 0, 1, 2), 2, "X Y")
	}},
	{"a repetition goes on", "abcd", func(r *rig) { r.replay(); r.ship(first, 2, "c d") }},
	{"damage", "abc gap 3-4 damage", func(r *rig) { r.put(flipLast, sliceOf(0, first, 3, "d")) }},
	{"a directory is damaged in transit", "abc", func(r *rig) { r.garbledGet = 1 }},
	{"a slice is damaged in transit", "abc", func(r *rig) { r.garbledGet = 2 }},
	{"damage in another slice", "abcd damage", func(r *rig) {
		r.put(flipLast, sliceOf(0, first, 3, "d"), sliceOf(1, first, 0, "x"))
	}},
	{"another leader has what is damaged", "abcd damage", func(r *rig) {
		r.ship(first, 3, "d")
		r.put(flipLast, sliceOf(0, history(0, 0, 1, 4), 3, "d"))
	}},
	{"truncated objects", "abc gap 3-4 damage damage", func(r *rig) {
		r.put(func(b []byte) []byte { return b[:len(b)-1] }, sliceOf(0, first, 3, "d"))
		r.put(func(b []byte) []byte { return b[:20] }, sliceOf(0, first, 4, "e"))
	}},
	{"bodies break off", "abc", func(r *rig) {
		r.afterIndex = func() { r.brokenBodies.Store(1) }
		r.afterIndex()
	}},
	{"a revision", "a_c", func(r *rig) { r.next = tail.Key{Revision: 1}; r.ship(first, 0, "a _ c") }},
	{"a revision after the listing", "a_c", func(r *rig) {
		r.afterIndex = func() { r.next = tail.Key{Revision: 1}; r.ship(first, 0, "a _ c"); r.remove(0) }
	}},
	{"the log begins inside a batch", "def", func(r *rig) { r.ship(first, 3, "de f"); r.target.LogStart = 4 }},
	{"a gap of removed records", "f", func(r *rig) {
		s := sliceOf(0, first, 5, "f")
		s.LogStart, r.target.MayRaiseStart = 5, true
		r.put(bytes.Clone, s)
	}},
	{"a later history was removed", "", func(r *rig) { r.target.Rank, r.target.LogStart = 1, 2 }},
	{"a part of a missing segment", " gap 0-3", func(r *rig) { r.target.MinEnd = 4 }},
	{"the last bundle is lost", "abcd", func(r *rig) {
		r.replay()
		r.must(r.Delete(r.t.Context(), []string{segment.IdxKey(&r.live[0][0])}))
		r.ship(first, 3, "d")
	}},
	{"a replica has less", "abc", func(r *rig) { r.target.Local = &replay.LocalLog{Epochs: first, End: 2} }},
	{"a replica has all", "", func(r *rig) { r.target.Local = &replay.LocalLog{Epochs: first, End: 3} }},
	{"a replica has a later history", "", func(r *rig) {
		r.target.Local = &replay.LocalLog{Epochs: history(0, 0, 1, 1), End: 2}
	}},
}

func TestWhichRecordsComeBack(t *testing.T) {
	t.Parallel()
	for _, story := range stories {
		t.Run(story.name, func(t *testing.T) {
			r := newRig(t)
			r.ship(first, 0, "a b c")
			story.tell(r)
			if got := r.replay(); got != story.want {
				t.Errorf("got %q, want %q", got, story.want)
			}
		})
	}
}

func TestObjectsAreReadOnceForAllPartitions(t *testing.T) {
	r := newRig(t)
	for offset := range int64(3) {
		var all []tail.Slice
		for p := range int32(9) {
			all = append(all, sliceOf(p, first, offset, "a"))
		}
		r.put(bytes.Clone, all...)
	}
	if got := r.replay(); got != "aaa" || len(r.live) != 9 || r.gets.Load() != 2*3 {
		t.Errorf("%q in %d partitions, by %d requests", got, len(r.live), r.gets.Load())
	}
}

// Partition 0 ends inside the transaction of epoch 5. Partition 1 has shipped more.
func TestSplitTransactions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, other        string
		goOn, isRepetition bool
		want               metadata.Outcome
	}{
		{"committed", "T5 C6 T6 A7", false, false, metadata.Committed},
		{"the proof is a segment by now", "T5 C6", false, true, metadata.Committed},
		{"aborted", "T5 A6 T6 C7", false, false, metadata.NoTransaction},
		{"one epoch proves nothing", "T5 C5", false, false, metadata.NoTransaction},
		{"one epoch, and the producer goes on", "T5 C5", true, false, metadata.Aborted},
		{"the row of a producer that goes on can tell", "T4 C5", true, false, metadata.NoTransaction},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.producersGoOn = c.goOn
			r.put(bytes.Clone, sliceOf(0, first, 0, "a T5"), sliceOf(1, first, 0, c.other))
			if c.isRepetition {
				r.refused = 0
				r.replay()
				r.refused = -1
			}
			r.replay()
			cuts, err := segment.CutAt(t.Context(), r, &r.live[0][0])
			if err != nil || len(cuts) != 1 || cuts[0].First != 1 || cuts[0].Outcome != c.want {
				t.Errorf("got %+v, %v, want outcome %v", cuts, err, c.want)
			}
		})
	}
}

func TestAMirrorsTransactionsStayOpen(t *testing.T) {
	r := newRig(t)
	r.configs = map[string]string{config.MirrorState: string(mirrorstate.Following)}
	r.put(bytes.Clone, sliceOf(0, first, 0, "a T5"), sliceOf(1, first, 0, "T5 C6"))
	r.replay()
	cuts, err := segment.CutAt(t.Context(), r, &r.live[0][0])
	if err != nil || len(cuts) != 1 || cuts[0].Outcome != metadata.NoTransaction {
		t.Errorf("got %+v, %v, want it left to the source's marker", cuts, err)
	}
}

func TestAnAbortReachesBackIntoSegments(t *testing.T) {
	r := newRig(t)
	r.ship(first, 0, "a T5")
	r.replay()
	r.ship(first, 2, "A6")
	r.replay()
	b, err := segment.FetchBundle(t.Context(), r, &r.live[0][1])
	r.must(err)
	if aborted, _ := commitlog.AppendAborted(nil, b.TxnIndex, 0, 3); len(aborted) != 1 || aborted[0].FirstOffset != 1 {
		t.Errorf("aborted are %+v", aborted)
	}
}
