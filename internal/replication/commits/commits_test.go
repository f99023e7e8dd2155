package commits

import (
	"maps"
	"testing"
	"time"

	"varve/metadata"
)

var start = time.UnixMilli(1_000_000)

func partition(n int32) metadata.TopicPartition { return metadata.TopicPartition{Partition: n} }

func TestUploadsWaitForCommitRecords(t *testing.T) {
	t.Parallel()
	q := &Queue{Interval: func() time.Duration { return time.Second }, MaxBytes: 1000}
	record := Record{Spans: []Span{{partition(0), 5, 7}}}
	q.Add(record, start)
	if !q.Delays(partition(0), 6, true, start) {
		t.Error("a segment overtakes the record")
	}
	if q.Delays(partition(0), 5, true, start) || q.Delays(partition(1), 6, true, start) ||
		q.Delays(partition(0), 6, false, start.Add(3*time.Second)) {
		t.Error("an upload waits without need, or for too long")
	}
	_, next := q.Unshipped(0)
	if q.Shipped(next); q.Delays(partition(0), 6, true, start) || !q.Delays(partition(0), 6, false, start) {
		t.Error("exactly the copies of compacted logs must wait for other brokers")
	}
	for range 100 {
		q.Add(record, start)
	}
	if records, next := q.Unshipped(0); len(records) != 5 || next != 101 {
		t.Errorf("%d records up to number %d", len(records), next)
	}
}

// shortLogs end at offset 10. The commits of one producer are final.
type shortLogs int64

func (shortLogs) End(metadata.TopicPartition) (int64, bool)            { return 10, true }
func (shortLogs) HasMarker(metadata.TopicPartition, int64, int64) bool { return false }

func (l shortLogs) IsFinal(_ metadata.TopicPartition, id, _ int64) bool { return id == int64(l) }

func TestAbortsCascade(t *testing.T) {
	t.Parallel()
	r := &Recovery{Backup: start}
	commit := func(rank int, producer int64, group string, in int32, to int64, out Span) {
		c := Commit{Producer: producer, Time: producer, At: start.Add(time.Duration(producer) * time.Second),
			Partitions: []metadata.TopicPartition{out.TopicPartition},
			Offsets:    []Offset{{TopicPartition: partition(in), Group: []byte(group), To: to}}}
		_, text, _ := Split(c.Encode())
		r.Add(rank, []Record{{text, []Span{out}}})
	}
	commit(1, 1, "first", 0, 5, Span{partition(1), 8, 11})  // lacks a record
	commit(1, 2, "first", 0, 6, Span{partition(2), 0, 1})   // has taken over its input
	commit(1, 3, "second", 1, 8, Span{partition(3), 0, 1})  // has read only earlier output
	commit(1, 4, "second", 1, 9, Span{partition(3), 2, 3})  // has read the aborted output
	commit(1, 5, "third", 3, 3, Span{partition(4), 0, 1})   // and so on
	commit(1, 6, "final", 0, 1, Span{partition(5), 0, 11})  // cannot be aborted
	commit(0, 7, "former", 0, 1, Span{partition(6), 0, 11}) // is from before the last restore
	if got, want := r.Decide(shortLogs(6)), (map[int64]int64{1: 1, 2: 2, 4: 4, 5: 5}); !maps.Equal(got, want) {
		t.Errorf("aborted %v, want %v", got, want)
	}
}

// Behind an open transaction, the span of each new commit begins at the same offset.
func TestAnEarlyUploadWaitsOnlyForItsOwnMarkers(t *testing.T) {
	t.Parallel()
	var tp metadata.TopicPartition
	q := &Queue{Interval: func() time.Duration { return time.Second }, MaxBytes: 1 << 20}
	q.Add(Record{Spans: []Span{{TopicPartition: tp, From: 0, To: 100}}}, start)
	for end, want := range map[int64]bool{100: false, 101: true} {
		if got := q.DelaysMarkers(tp, end, start); got != want || !q.Delays(tp, end, true, start) {
			t.Errorf("the upload of the offsets below %d waits: %t", end, got)
		}
	}
}
