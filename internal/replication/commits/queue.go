package commits

import (
	"slices"
	"sync"
	"time"

	"varve/metadata"
)

// A Queue has the records of one leader, until other brokers have had time to ship theirs. It is safe for concurrent
// use. A nil Queue is empty.
type Queue struct {
	Interval func() time.Duration // of tails; 0: there are none
	MaxBytes int                  // beyond it, the oldest records are dropped

	mu      sync.Mutex
	entries []entry
	first   int64 // the number of entries[0]
	shipped int64 // below it, they are in the bucket
	bytes   int
}

type entry struct {
	Record
	until time.Time
}

func (r *Record) size() int { return 100 + len(r.Commit) + 100*len(r.Spans) }

// Add must precede the markers, so that none is shipped before its record.
func (q *Queue) Add(r Record, now time.Time) {
	if q == nil || q.Interval() == 0 {
		return
	}
	e := entry{r, now.Add(min(2*q.Interval(), time.Minute))}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.entries, q.bytes = append(q.entries, e), q.bytes+r.size()
	for q.bytes > q.MaxBytes || q.first < q.shipped && q.entries[0].until.Before(now) {
		q.bytes -= q.entries[0].size()
		q.entries[0] = entry{}
		q.entries, q.first = q.entries[1:], q.first+1
	}
}

// Unshipped returns such records from a number on, and the number after them.
func (q *Queue) Unshipped(from int64) (records []Record, next int64) {
	if q == nil {
		return nil, 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, e := range q.entries[max(from, q.shipped, q.first)-q.first:] {
		records = append(records, e.Record)
	}
	return records, q.first + int64(len(q.entries))
}

// Shipped notes that the bucket has the records below a number.
func (q *Queue) Shipped(next int64) {
	if q != nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.shipped = max(q.shipped, next)
	}
}

// Delays reports whether the upload of a partition's offsets below end is to wait, for two intervals at most: for the
// record of a transaction in them, or if a restore could not abort that in the segment, for the other tails too.
func (q *Queue) Delays(tp metadata.TopicPartition, end int64, abortable bool, now time.Time) bool {
	return q.hasRecent(abortable, now, func(s Span) bool { return s.TopicPartition == tp && s.From < end })
}

// DelaysMarkers is Delays for an upload that can be aborted, and waits only for the transactions whose markers it has.
func (q *Queue) DelaysMarkers(tp metadata.TopicPartition, end int64, now time.Time) bool {
	return q.hasRecent(true, now, func(s Span) bool { return s.TopicPartition == tp && s.To < end })
}

// hasRecent reports whether a recent record has a span that matches.
func (q *Queue) hasRecent(onlyUnshipped bool, now time.Time, matches func(Span) bool) bool {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for i, e := range slices.Backward(q.entries) {
		if e.until.Before(now) || onlyUnshipped && q.first+int64(i) < q.shipped {
			break
		}
		if slices.ContainsFunc(e.Spans, matches) {
			return true
		}
	}
	return false
}
