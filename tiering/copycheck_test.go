package tiering

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// A reading is what a consumer with read_committed gets.
type reading struct {
	batches []record.Batch
	indexes [2][]byte // of aborted transactions: the bucket's, and the log's
}

// aborts reports whether a fetch of b alone lists its transaction as aborted.
func (r *reading) aborts(b record.Batch) bool {
	var aborted []commitlog.AbortedTxn
	for _, index := range r.indexes {
		aborted, _ = commitlog.AppendAborted(aborted, index, b.BaseOffset(), b.LastOffset()+1)
	}
	return slices.ContainsFunc(aborted, func(a commitlog.AbortedTxn) bool { return a.ProducerID == b.ProducerID() })
}

// readBucket adds the batches of rows that begin below offset end.
func (w *world) readBucket(r *reading, rows []metadata.RemoteSegment, end int64) {
	next := w.logStart
	for _, row := range rows {
		if row.BaseOffset >= end {
			break
		}
		if row.BaseOffset > next {
			w.fail("the bucket has a gap from %d to %d", next, row.BaseOffset)
		}
		next = max(next, row.EndOffset)

		bundle, err := Decode(w.cloud.objects[IdxKey(&row)])
		w.must(err)
		r.indexes[0] = append(r.indexes[0], commitlog.AbortedBelow(bundle.TxnIndex, min(end, row.EndOffset))...)
		for data := w.cloud.objects[LogKey(&row)][:row.LogBytes]; len(data) > 0; {
			var b record.Batch
			b, data, err = record.Split(data)
			w.must(err)
			if b.BaseOffset() < end {
				r.batches = append(r.batches, b)
			}
		}
	}
}

// check reads from each replica that has caught up, from the bucket alone, and from what a restore
// would make of it.
func (w *world) check() {
	w.t.Helper()
	for _, b := range w.brokers {
		if b == w.leader {
			b.checkLog("the leader")
		} else if b.log.End() == w.leader.log.End() {
			b.checkLog(b.String())
		}
	}

	// Most steps change nothing in the bucket.
	live := w.cloud.live()
	state := fmt.Sprint(manifest.IDsOf(live), manifest.IDsOf(liveOf(w.cloud.saved)), len(w.cloud.uploaded),
		len(w.cloud.objects), len(w.cloud.saved), w.logStart)
	if state == w.checked {
		return
	}
	w.checked = state
	if w.tiered != nil {
		w.tiered.checkMixtures()
		return
	}

	restored := liveOf(w.restored())
	for name, rows := range map[string][]metadata.RemoteSegment{"the bucket": live, "a restore": restored} {
		var r reading
		w.readBucket(&r, rows, manifest.TieredEnd(rows))
		w.compare(name, r, w.historyOf(rows)[:manifest.TieredEnd(rows)])
	}
	for i := range live {
		w.checkEnds(live[:i+1], w.historyOf(live))
	}
}

// checkLog reads what a consumer would if b led.
func (b *broker) checkLog(name string) {
	b.t.Helper()
	l := b.log
	state := fmt.Sprint(l.Name(), l.Segments(), b.logStart, l.LocalStart(), manifest.IDsOf(b.cloud.live()))
	if state == b.logChecked && b != b.leader {
		return
	}
	b.logChecked = state

	var r reading
	if l.LocalStart() > b.logStart {
		b.readBucket(&r, b.cloud.live(), l.LocalStart())
	}
	r.batches = append(r.batches, b.batches(l.LocalStart(), l.End())...)

	aborted, err := l.Aborted(b.logStart, l.End())
	b.must(err)
	r.indexes[1] = commitlog.EncodeAborted(aborted)
	b.compare(name, r, b.history)
}

// checkEnds checks that a topic that is made of rows alone tells aborted records from the others.
func (w *world) checkEnds(rows []metadata.RemoteSegment, history []write) {
	w.t.Helper()
	last := &rows[len(rows)-1]
	ends, err := FindEnds(w.t.Context(), w.cloud, last, Original{Later: w.cloud, LogStart: w.logStart})
	if errors.Is(err, ErrUndecided) {
		return
	}
	w.must(err)

	var r reading
	w.readBucket(&r, rows, last.EndOffset)
	r.indexes[1] = commitlog.EncodeAborted(ends.Aborted)
	for _, b := range r.batches {
		if w.hasTxnRecords(b) && r.aborts(b) != isAborted(history, b.BaseOffset()) {
			w.fail("a topic that ends at %d is wrong about offset %d: %+v", last.EndOffset, b.BaseOffset(), ends)
		}
	}
}

// hasTxnRecords reports whether b has records of a transaction that consumers can still read.
func (w *world) hasTxnRecords(b record.Batch) bool {
	return b.Transactional() && !b.Control() && b.Count() > 0 && b.BaseOffset() >= w.logStart
}

// isAborted reports whether a marker aborts the record at offset at.
func isAborted(history []write, at int64) bool {
	marker := markerOf(history, at)
	return marker >= 0 && !history[marker].commit
}

// compare checks that r has the last value of each key in history, and none that was deleted.
// Transactions that are open at its end count as aborted.
func (w *world) compare(name string, r reading, history []write) {
	w.t.Helper()
	end := int64(len(history))
	want := w.stateOf(history)

	got := map[string]string{}
	for _, b := range r.batches {
		if b.Control() || b.Transactional() && (r.aborts(b) || markerOf(history, b.BaseOffset()) < 0) {
			continue
		}
		if w.hasTxnRecords(b) && isAborted(history, b.BaseOffset()) {
			w.fail("%s has the aborted record at offset %d as a committed one", name, b.BaseOffset())
		}
		w.must(b.Walk(0, func(rec *record.Record) error {
			if rec.Offset(b) >= w.logStart {
				got[string(rec.Key)] = string(rec.Value)
			}
			return nil
		}))
	}

	maps.DeleteFunc(got, func(_, value string) bool { return value == "" })
	if !maps.Equal(got, want) {
		w.fail("below offset %d %s has %v, want %v", end, name, got, want)
	}
}

// markerOf returns the offset of the marker for the record at offset at, -1 if there is none.
func markerOf(history []write, at int64) int64 {
	for i := at; i < int64(len(history)); i++ {
		if history[i].key == "" && history[i].producer == history[at].producer {
			return i
		}
	}
	return -1
}

// stateOf returns the last committed value of each key in history, from the log start on.
func (w *world) stateOf(history []write) map[string]string {
	state := map[string]string{}
	for at := w.logStart; at < int64(len(history)); at++ {
		x, marker := history[at], markerOf(history, at)
		switch {
		case x.key == "" || x.producer != 0 && (marker < 0 || !history[marker].commit):
		case x.value == "":
			delete(state, x.key)
		default:
			state[x.key] = x.value
		}
	}
	return state
}
