package delivery

import (
	"unsafe"

	"varve/internal/share/sharestate"
)

// Totals count offsets since New.
type Totals struct {
	Delivered    int64
	Redelivered  int64            // of Delivered
	Acknowledged [Renew + 1]int64 // by AckType
	Expired      int64            // their locks timed out
	Exhausted    int64            // they reached the delivery limit
	DeadLettered int64
}

// Stats count the offsets of the window by state.
type Stats struct {
	StartOffset        int64
	EndOffset          int64 // nothing from here on was delivered
	Acquired           int64
	Reacquired         int64 // of Acquired, those that were delivered before
	AwaitingRedelivery int64
	BackingOff         int64 // of AwaitingRedelivery
	Archiving          int64
	Finished           int64 // lag is the log's end, less StartOffset, less Finished
	Full               bool  // MaxRecordLocks are unfinished, so no new record is delivered
}

// Totals returns the counters.
func (p *Partition) Totals() Totals { return p.totals }

// Lost returns the losses, also those that are not stored yet.
func (p *Partition) Lost() sharestate.Losses { return p.lost }

// StartOffset returns the offset below which all records are finished.
func (p *Partition) StartOffset() int64 { return p.start }

// Bytes returns the memory that the window takes.
func (p *Partition) Bytes() int64 { return int64(cap(p.spans)) * int64(unsafe.Sizeof(span{})) }

// Idle reports whether the partition can be dropped, and loaded again, without a loss.
func (p *Partition) Idle() bool {
	s := p.Stats()
	return !p.dirty && !p.writing && s.Acquired == 0 && s.Archiving == 0 && s.BackingOff == 0
}

// Stats returns the present counts.
func (p *Partition) Stats() Stats {
	stats := Stats{StartOffset: p.start, EndOffset: p.end, Full: p.free() <= 0}
	for i := range p.spans {
		switch s := &p.spans[i]; {
		case s.finished():
			stats.Finished += s.size()
		case s.State == sharestate.Archiving:
			stats.Archiving += s.size()
		case s.State == sharestate.Acquired:
			stats.Acquired += s.size()
			if s.DeliveryCount > 1 {
				stats.Reacquired += s.size()
			}
		case s.DeliveryCount > 0:
			stats.AwaitingRedelivery += s.size()
			if s.backsOff() {
				stats.BackingOff += s.size()
			}
		}
	}
	return stats
}
