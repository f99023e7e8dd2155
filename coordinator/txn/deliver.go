package txn

import (
	"slices"
	"time"

	"varve/coordinator"
	"varve/metadata"
)

// tidyPause is how long a row may list decisions that are delivered. The next transaction of a busy
// producer writes the row anew before that.
const tidyPause = time.Second

// delivered says that partitions have the marker of a decision, or do not need it any more.
type delivered struct {
	producer   metadata.Producer // of the decision
	partitions []metadata.TopicPartition
}

func (e delivered) applyTo(t *transaction, at coordinator.Moment) {
	var freed []metadata.TopicPartition
	for _, p := range e.partitions {
		if t.strike(e.producer, p) {
			freed = append(freed, p)
			delete(t.deleted, p)
		}
	}
	t.undelivered = slices.DeleteFunc(t.undelivered, func(d metadata.Decision) bool { return len(d.Left) == 0 })

	// The markers of later decisions have waited until these partitions had this marker.
	for i := range t.undelivered {
		t.deliver(i, freed)
	}
	if t.tidyAt.IsZero() {
		t.tidyAt = at.Now.Add(tidyPause)
	}

	// Requests that have waited for this marker may go on.
	for _, r := range t.unblock() {
		r.applyTo(t, at)
	}
}

// inDeletedTopics says that partitions whose markers are on their way belong to deleted topics.
type inDeletedTopics struct{ partitions []metadata.TopicPartition }

func (e inDeletedTopics) applyTo(t *transaction, at coordinator.Moment) {
	known := len(t.deleted)
	for _, p := range e.partitions {
		if t.firstLeft(p) >= 0 {
			t.deleted[p] = true
		}
	}
	if len(t.deleted) > known {
		for _, r := range t.unblock() {
			r.applyTo(t, at)
		}
	}
}

// lacksMarkers reports whether a partition lacks a marker that clients can write to.
func (t *transaction) lacksMarkers() bool {
	return slices.ContainsFunc(t.undelivered, func(d metadata.Decision) bool {
		return slices.ContainsFunc(d.Left, func(p metadata.TopicPartition) bool { return !t.deleted[p] })
	})
}

// deliver asks for the markers of an undelivered decision in those of the given partitions that
// lack them. A partition that still lacks the marker of an earlier decision gets that one first:
// any marker ends whatever transaction is open there, so the marker of the later decision would
// decide the earlier transaction.
func (t *transaction) deliver(decision int, partitions []metadata.TopicPartition) {
	d := t.undelivered[decision]
	d.Left = slices.DeleteFunc(slices.Clone(partitions), func(p metadata.TopicPartition) bool {
		return t.firstLeft(p) != decision
	})
	if len(d.Left) > 0 {
		t.do(deliver{d})
	}
}

// firstLeft returns the index of the first undelivered decision whose marker a partition lacks, and
// -1 if it lacks none. Only that marker is on its way there: later ones wait for it.
func (t *transaction) firstLeft(p metadata.TopicPartition) int {
	return slices.IndexFunc(t.undelivered, func(d metadata.Decision) bool { return slices.Contains(d.Left, p) })
}

// strike notes that a partition has the marker that names producer. It returns false, and notes
// nothing, if the marker on its way there names another one, or if none is on its way.
func (t *transaction) strike(producer metadata.Producer, p metadata.TopicPartition) bool {
	at := t.firstLeft(p)
	if at < 0 || t.undelivered[at].Producer != producer {
		return false
	}
	d := &t.undelivered[at]
	d.Left = slices.DeleteFunc(slices.Clone(d.Left), func(other metadata.TopicPartition) bool { return other == p })
	return true
}

// markerPatience is how long a client waits for markers before it is told to ask again: a partition
// may be offline.
const markerPatience = 5 * time.Second

// block has a request wait until markers are written.
func (t *transaction) block(r request, at coordinator.Moment) {
	t.blocked = append(t.blocked, r)
	if t.giveUpAt.IsZero() {
		t.giveUpAt = at.Now.Add(markerPatience)
	}
}

// unblock returns the requests that wait for markers, and forgets them.
func (t *transaction) unblock() []request {
	blocked := t.blocked
	t.blocked = nil
	t.giveUpAt = time.Time{}
	return blocked
}
