package upload

import (
	"context"
	"errors"
	"math"
	"slices"

	"varve/commitlog"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// A gap may be lost for good, and its abort markers with it. The aborted records before it would
// count as committed then. So an upload beside a gap lists the aborted transactions that cross its
// border. See docs/internals/design/0002-damage.md.

// ErrDoubtful keeps a transaction index out of the bucket, where nothing would correct it.
var ErrDoubtful = errors.New("a damaged batch may have begun or ended a transaction, and recovery could not read it")

// borders says where an upload of the offsets [from, to) lies among the live segments.
type borders struct {
	gapFrom  int64 // where the gap before it begins; from: there is none
	from, to int64
	fills    bool // a live segment lies behind it
}

// bordersOf returns the borders of an upload of part, which is of l. rows are the live segments.
func bordersOf(l *commitlog.Log, rows []metadata.RemoteSegment, part SegmentPart) borders {
	b := borders{gapFrom: part.from, from: part.from, to: part.to}
	for _, s := range l.Segments() {
		if s.BaseOffset == part.base {
			b.to = min(b.to, s.EndOffset)
		}

		// The bucket may have removed records before the log start, which can be restored.
		if s.EndOffset > l.LogStart() {
			b.gapFrom = min(b.gapFrom, s.BaseOffset)
		}
	}

	i := manifest.SegmentOf(rows, b.from)
	if i > 0 {
		b.gapFrom = rows[i-1].EndOffset
	}
	b.fills = i < len(rows)
	return b
}

// dependsOn reports whether the transaction index of the upload would say anything of a transaction
// that is in doubt.
func (b borders) dependsOn(d commitlog.Doubt) bool {
	switch {
	case d.At < b.from:
		return d.From < b.gapFrom && d.At >= b.gapFrom
	case d.At < b.to:
		return true
	}
	return b.fills && d.From < b.to
}

// checkDoubts returns ErrDoubtful if the upload at b has to wait for a repair. holed is true if its
// producer snapshot may lack an open transaction.
func checkDoubts(ctx context.Context, p tier.Partition, b borders) (holed bool, err error) {
	if !tier.MayHaveGaps(p) {
		return false, nil
	}
	upTo := b.to
	if b.fills {
		upTo = max(upTo, p.Offsets().LastStable)
	}

	doubts, holed, err := p.Log().Doubts(ctx, upTo)
	if err == nil && slices.ContainsFunc(doubts, b.dependsOn) {
		err = ErrDoubtful
	}
	return holed, err
}

// listAcross adds to the transaction index of u the aborts that its neighbours need. u lies at b.
func (u *Upload) listAcross(l *commitlog.Log, b borders) error {
	var before, behind []commitlog.AbortedTxn
	var err error
	if b.gapFrom < b.from {
		if before, err = abortedAcross(l, b.gapFrom, b.from); err != nil {
			return err
		}
	}

	// What lies behind may be lost, or was uploaded by a leader that could not read these records.
	if b.fills {
		if behind, err = abortedAcross(l, b.to, math.MaxInt64); err != nil {
			return err
		}
	}

	// A later segment may list aborts of the gap before u which l has lost. Readers must get there.
	own, _ := commitlog.AppendAborted(nil, u.TxnIndex, 0, math.MaxInt64)
	if b.fills && b.gapFrom < l.FirstSegment() {
		for i := range own {
			own[i].LastStableOffset = 0
		}
	}
	u.TxnIndex = commitlog.EncodeAborted(slices.Concat(before, own, behind))
	return nil
}

// abortedAcross returns entries for the transactions that began below border, and whose abort
// markers lie in [border, end).
//
// The entries end right before border. Consumers drop the records of the producer until they see
// its marker. So one that begins behind a lost marker must not get the entry. The last stable
// offset is 0, so that no search for further entries ends at these.
func abortedAcross(l *commitlog.Log, border, end int64) (across []commitlog.AbortedTxn, err error) {
	aborted, err := l.Aborted(border, border)
	for _, a := range aborted {
		if a.LastOffset < end {
			across = append(across,
				commitlog.AbortedTxn{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset, LastOffset: border - 1})
		}
	}
	return across, err
}
