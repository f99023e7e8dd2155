package replay_test

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/replay"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
)

// summarize stores an object with the summary of partition 0.
func (r *rig) summarize(from int64, l tail.Location) {
	l.TopicID = topicID
	data, err := (&tail.Object{Summary: &tail.Summary{From: from, Partitions: []tail.Location{l}}}).Encode()
	r.must(err)
	r.must(r.Put(r.t.Context(), r.next.String(), bytes.NewReader(data),
		objstore.PutOptions{Size: int64(len(data)), CRC32C: crc32.Checksum(data, objstore.Castagnoli)}))
	r.next.Sequence++
}

// newStream turns to the objects of another broker.
func (r *rig) newStream() { r.next = tail.Key{Stream: tail.Stream{Broker: r.next.Broker + 1}} }

// takeOver describes what a leader adds to partition 0, and how far that is known to be committed.
func (r *rig) takeOver(start int64) (text string) {
	ctx, tp := r.t.Context(), metadata.TopicPartition{TopicID: topicID}
	r.gets.Store(0)
	survey, err := replay.NewSurvey(ctx, replay.Config{Bucket: r, Rank: func(uuid.UUID) (int, bool) { return 0, true },
		Wanted: func(metadata.TopicPartition) bool { return true }})
	r.must(err)
	x, err := survey.ReadIndex(ctx, map[metadata.TopicPartition]int64{tp: start})
	r.must(err)

	t := r.target
	t.TopicPartition, t.Topic, t.Live = tp, "t", r.live[0]
	r.must(x.Replay(ctx, []*replay.Target{&t}, replay.Restoring(r, objstore.Owner{}, r.t.TempDir(), r.adopt)))
	r.must(t.Err)
	for _, row := range t.Segments {
		r.must(segment.EachBatch(ctx, r, &row, func(b record.Batch) error {
			return b.Walk(1<<20, func(rec *record.Record) error { text += string(rec.Value); return nil })
		}))
	}
	if committed := replay.CommittedEnd(x, tp, 0, 0, 0); committed > t.End {
		text += fmt.Sprintf(" lacks %d-%d", t.End, committed)
	}
	return text
}

// Each story begins with a segment of a and b, of which the first two objects have one each.
func TestATakeoverReadsWhatItNeeds(t *testing.T) {
	t.Parallel()
	others := func(r *rig, objects int) {
		for offset := range int64(objects) {
			r.put(bytes.Clone, sliceOf(1, first, offset, "x"))
		}
	}
	// cutOff ships c and d. Then another broker leads in epoch 1, behind c.
	cutOff := func(r *rig, last func([]byte) []byte) {
		r.ship(first, 2, "c d")
		r.summarize(0, tail.Location{Last: 2, Ranges: [][2]int64{{2, 2}}, Covered: 2, End: 4})
		r.newStream()
		r.ship(history(0, 0, 1, 3), 3, "")
		r.put(last, sliceOf(0, history(0, 0, 1, 3), 3, ""))
		r.summarize(0, tail.Location{Last: 1, Covered: 2, End: 2})
	}
	next := func(r *rig) {
		r.ship(first, 2, "c")
		r.summarize(0, tail.Location{Last: 2, Ranges: [][2]int64{{2, 2}}, Covered: 2, End: 3})
	}

	for _, story := range []struct {
		name, want string
		start      int64
		gets       int32 // 0: any
		tell       func(r *rig)
	}{
		{"only its own objects", "c", 2, 3, func(r *rig) {
			r.ship(first, 2, "c")
			others(r, 20)
			r.summarize(0, tail.Location{Last: 2, Ranges: [][2]int64{{2, 2}}, Covered: 2, End: 3})
		}},
		{"objects behind the summary", "cd", 2, 0, func(r *rig) { next(r); r.ship(first, 3, "d"); others(r, 10) }},
		{"objects before the summary's first", "cd", 2, 0, func(r *rig) {
			r.ship(first, 2, "c")
			r.ship(first, 3, "d")
			r.summarize(3, tail.Location{Last: 3, Ranges: [][2]int64{{3, 3}}, Covered: 2, End: 4})
		}},
		{"an older release writes no summary", "c", 2, 0, func(r *rig) { r.ship(first, 2, "c"); others(r, 70) }},
		{"Postgres has lost the segment", "abc", 0, 0, func(r *rig) { next(r); clear(r.live) }},
		{"a lost object shows", " lacks 2-3", 2, 0, func(r *rig) {
			r.ship(first, 2, "c")
			s := sliceOf(0, first, 3, "d")
			s.Committed = 3
			r.put(bytes.Clone, s)
			r.summarize(0, tail.Location{Last: 3, Ranges: [][2]int64{{2, 3}}, Covered: 2, End: 4})
			r.remove(2)
		}},
		{"a slice without records cuts others off", "c", 2, 0, func(r *rig) { cutOff(r, bytes.Clone) }},
		{"only the opening slice is left", "c", 2, 0, func(r *rig) {
			cutOff(r, bytes.Clone)
			r.must(r.Delete(r.t.Context(), []string{tail.Key{Stream: r.next.Stream, Sequence: 1}.String()}))
		}},
		{"the last slice is damaged", "c", 2, 0, func(r *rig) { cutOff(r, flipLast) }},
		{"the last slice was trimmed", "c", 2, 0, func(r *rig) {
			cutOff(r, bytes.Clone)
			r.next.Sequence, r.next.Revision = 1, 1
			others(r, 1)
		}},

		{"removed records", "cd", 2, 0, func(r *rig) { r.ship(first, 2, "c d"); r.target.LogStart = 3 }},
		{"all records are removed", "cd", 2, 0, func(r *rig) { r.ship(first, 2, "c d"); r.target.LogStart = 4 }},
		{"a gap among removed records", "ef", 2, 0, func(r *rig) {
			r.ship(first, 2, "c")
			r.ship(first, 4, "e f")
			r.target.LogStart = 5
		}},
		{"removed records follow a lost segment", "d", 2, 0, func(r *rig) {
			r.ship(first, 2, "c")
			r.ship(first, 3, "d")
			r.target.LogStart = 3
			r.must(r.Delete(r.t.Context(), []string{segment.IdxKey(&r.live[0][0]), segment.LogKey(&r.live[0][0])}))
		}},
	} {
		t.Run(story.name, func(t *testing.T) {
			r := newRig(t)
			r.ship(first, 0, "a")
			r.ship(first, 1, "b")
			r.replay()
			story.tell(r)
			if got := r.takeOver(story.start); got != story.want || story.gets > 0 && r.gets.Load() != story.gets {
				t.Errorf("got %q by %d requests, want %q by %d", got, r.gets.Load(), story.want, story.gets)
			}
		})
	}
}
