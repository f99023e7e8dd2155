package tier

import (
	"maps"
	"sync"
	"time"

	"varve/internal/config/feature"
	"varve/metadata"
)

// A segment usually waits until its transactions have ended, so that its bundle can state their outcomes. But clients
// choose how long a transaction is. If a disk or a tail cannot wait, segments go up to the high watermark. The producer
// snapshot keeps such a transaction open, and the segment that gets its marker lists the abort.

// requestedEnds has for led partitions the offset below which no upload waits for a transaction.
type requestedEnds struct {
	mu struct {
		sync.Mutex
		ends map[metadata.TopicPartition]int64
	}
}

// Raise lets the segments that have offsets below end go.
func (r *requestedEnds) Raise(tp metadata.TopicPartition, end int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.ends == nil {
		r.mu.ends = map[metadata.TopicPartition]int64{}
	}
	r.mu.ends[tp] = max(r.mu.ends[tp], end)
}

// RetainOnly forgets every partition that is not wanted.
func (r *requestedEnds) RetainOnly(wanted func(metadata.TopicPartition) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.ends, func(tp metadata.TopicPartition, _ int64) bool { return !wanted(tp) })
}

// RequestUpload has the offsets below end of a led partition uploaded soon, even if transactions are open there
// (MayUploadOpen). It seals the active segment if that has some of them, and does not wait for the upload. A segment
// goes once all of it is below the high watermark: repeat the call to have that noticed before the next regular pass.
func (s *State) RequestUpload(p Partition, end int64) (err error) {
	s.UploadRequests.Raise(p.Key(), end)
	if local := p.Log().Segments(); local[len(local)-1].BaseOffset < end {
		err = p.RollIfDue(time.Now(), 0)
	}
	s.WakeUploads.Notify()
	return err
}

// RequestedEnd returns the offset below which the uploads of p do not wait for transactions; 0: all do.
func (s *State) RequestedEnd(p Partition) int64 {
	if !s.MayUploadOpen(p) {
		return 0
	}
	r := &s.UploadRequests
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.ends[p.Key()]
}

// MayUploadOpen reports whether segments of p may be uploaded with open transactions. Those of a log that was compacted
// on the disk may not: its copy has to reach the markers of all its transactions.
func (s *State) MayUploadOpen(p Partition) bool {
	return MayHaveGaps(p) && (s.Config.Image == nil || s.Config.Image().CheckLevel(feature.BucketInSync) == nil)
}
