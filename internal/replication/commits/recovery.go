package commits

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"
	"time"

	"varve/metadata"
)

// lookBack is how long before a backup a commit may lie, and still be aborted.
const lookBack = 10 * time.Minute

// A Transaction is a Commit with all spans that have reached the bucket, and what becomes of it.
type Transaction struct {
	Commit
	Spans   map[metadata.TopicPartition]Span
	Lacking []metadata.TopicPartition // may not have all its batches
	Aborted bool
}

// A Recovery finds the transactions that a restore must abort. Only Add may be called concurrently.
type Recovery struct {
	// Backup is the time of the newest backup. Later tail objects have not been deleted, and it has listed the earlier
	// records that none had.
	Backup time.Time
	// Stored tells the replay of tails about any partition. It returns nil if that does not exist.
	Stored func(context.Context, metadata.TopicPartition) (*Stored, error)
	// Rewritten has the segments in which the replay has changed markers.
	Rewritten []metadata.RemoteSegment
	// Changed has the offsets of the commit markers that the replay has turned into aborts.
	Changed map[metadata.TopicPartition][]int64

	mu   sync.Mutex
	rank int
	all  map[[2]int64]*Transaction
}

// Stored is what the restored database has of a partition.
type Stored struct {
	Live     []metadata.RemoteSegment // the last ones
	LogStart int64
	MinEnd   int64 // of segments that are missing, and may return

	CompactedOffset int64 // the commits below it are final
}

// Wants reports whether an object that was written then may have records that count.
func (r *Recovery) Wants(written time.Time) bool { return r != nil && r.Backup.Sub(written) < lookBack }

// Add takes the records of an incarnation. Only those of the highest rank count, since a restore reuses offsets.
func (r *Recovery) Add(rank int, records []Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil || rank > r.rank {
		r.rank, r.all = rank, map[[2]int64]*Transaction{}
	}
	for _, record := range records {
		t := &Transaction{Spans: map[metadata.TopicPartition]Span{}}
		if rank < r.rank || json.Unmarshal(record.Commit, &t.Commit) != nil || !r.Wants(t.At) {
			continue
		}
		id := [2]int64{t.Producer, t.Time}
		r.all[id] = cmp.Or(r.all[id], t)
		for _, s := range record.Spans {
			if known, ok := r.all[id].Spans[s.TopicPartition]; ok { // a marker was sent again
				s.From, s.To = min(s.From, known.From), min(s.To, known.To)
			}
			r.all[id].Spans[s.TopicPartition] = s
		}
	}
}

// NoteChange adds a marker to Changed.
func (r *Recovery) NoteChange(tp metadata.TopicPartition, offset int64) {
	if r.Changed == nil {
		r.Changed = map[metadata.TopicPartition][]int64{}
	}
	r.Changed[tp] = append(r.Changed[tp], offset)
}

// Transactions returns all in the order of their commits.
func (r *Recovery) Transactions() []*Transaction {
	return slices.SortedFunc(maps.Values(r.all), func(a, b *Transaction) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Time, b.Time), cmp.Compare(a.Producer, b.Producer))
	})
}

// Logs is what the bucket has of the partitions.
type Logs interface {
	// End returns where a log ends, and false if the bucket is not known to get its records.
	End(metadata.TopicPartition) (end int64, tiered bool)
	// HasMarker reports whether a log has a marker of the producer with that timestamp, or lacks nothing but it.
	HasMarker(tp metadata.TopicPartition, producer, time int64) bool
	// IsFinal reports whether a log has a commit of the producer, from that time on, that cannot become an abort.
	IsFinal(tp metadata.TopicPartition, producer, time int64) bool
}

type input struct {
	group string
	metadata.TopicPartition
}

// A cut is what the aborts so far take with them.
type cut struct {
	Logs
	partitions map[int64][]metadata.TopicPartition // that each producer has used
	producers  map[int64]int64                     // from which Time on
	inputs     map[input]bool
	// outputs has the offset from which on a transactional partition's records are lost, or may be aborted.
	outputs map[metadata.TopicPartition]int64
}

// Decide aborts the transactions that the bucket has only a part of, and those that build on one that is aborted or
// lost: by their producer, their group's offsets, or their input. It returns for each producer the Time from which on
// its commits are aborted. It decides the same after the markers were changed.
func (r *Recovery) Decide(logs Logs) map[int64]int64 {
	c := cut{logs, map[int64][]metadata.TopicPartition{}, map[int64]int64{}, map[input]bool{},
		map[metadata.TopicPartition]int64{}}
	all := r.Transactions()
	for _, t := range all {
		for _, tp := range t.Partitions {
			if !slices.Contains(c.partitions[t.Producer], tp) {
				c.partitions[t.Producer] = append(c.partitions[t.Producer], tp)
			}
			end, tiered := logs.End(tp)
			if tiered {
				c.outputs[tp] = end
			}
			// A leader that has crashed takes its record with it, but its successor ships the marker.
			span, known := t.Spans[tp]
			if (known && span.To > end || !known && tiered && t.At.After(r.Backup)) &&
				!logs.HasMarker(tp, t.Producer, t.Time) {
				t.Lacking = append(t.Lacking, tp)
			}
		}
	}
	for _, t := range all {
		if _, after := c.producers[t.Producer]; after {
			c.abort(t)
		} else if (t.Lacking != nil || r.followsLoss(&c, t)) && !c.inAny(c.IsFinal, t.Producer, t.Time) {
			c.producers[t.Producer] = t.Time
			c.abort(t)
		}
	}
	return c.producers
}

func (c *cut) inAny(has func(metadata.TopicPartition, int64, int64) bool, producer, time int64) bool {
	return slices.ContainsFunc(c.partitions[producer],
		func(tp metadata.TopicPartition) bool { return has(tp, producer, time) })
}

func (r *Recovery) followsLoss(c *cut, t *Transaction) bool {
	for _, o := range t.Offsets {
		if from, ok := c.outputs[o.TopicPartition]; ok && o.To > from || c.inputs[o.input()] {
			return true
		}
	}
	previousAt := t.At.Add(time.Duration(t.Previous-t.Time) * time.Millisecond)
	return t.Previous > 0 && previousAt.After(r.Backup) && r.all[[2]int64{t.Producer, t.Previous}] == nil &&
		!c.inAny(c.HasMarker, t.Producer, t.Previous)
}

func (o *Offset) input() input { return input{string(o.Group), o.TopicPartition} }

func (c *cut) abort(t *Transaction) {
	t.Aborted = true
	for _, o := range t.Offsets {
		c.inputs[o.input()] = true
	}
	for _, tp := range t.Partitions {
		c.outputs[tp] = min(c.outputs[tp], t.Spans[tp].From)
	}
}

// Offsets returns for each partition of a group the last move that counts, and the first aborted one after it.
func (r *Recovery) Offsets() (committed, aborted []Offset) {
	last, undone := map[input]Offset{}, map[input]Offset{}
	for _, t := range r.Transactions() {
		for _, o := range t.Offsets {
			if _, seen := undone[o.input()]; !t.Aborted {
				last[o.input()] = o
				delete(undone, o.input())
			} else if !seen {
				undone[o.input()] = o
			}
		}
	}
	return slices.Collect(maps.Values(last)), slices.Collect(maps.Values(undone))
}

// AddRelated adds to partitions all those on which Decide may base the outcome of a transaction in one of them.
func (r *Recovery) AddRelated(partitions map[metadata.TopicPartition]bool) {
	producers, inputs := map[int64]bool{}, map[input]bool{}
	isWritten := func(tp metadata.TopicPartition) bool { return partitions[tp] }
	isRead := func(o Offset) bool { return inputs[o.input()] }

	for left, before := r.Transactions(), -1; len(left) != before; {
		before = len(left)
		left = slices.DeleteFunc(left, func(t *Transaction) bool {
			if !producers[t.Producer] && !slices.ContainsFunc(t.Partitions, isWritten) &&
				!slices.ContainsFunc(t.Offsets, isRead) {
				return false
			}
			producers[t.Producer] = true
			for _, tp := range t.Partitions {
				partitions[tp] = true
			}
			for _, o := range t.Offsets {
				partitions[o.TopicPartition] = true
				inputs[o.input()] = true
			}
			return true
		})
	}
}
