package commitlog

import (
	"bytes"
	"fmt"

	"varve/commitlog/record"
)

// Each replica compresses what an erasure or compaction leaves of a batch, and encoders differ by
// version and platform. So the size of such a batch tells neither which records the damaged one had,
// nor where that ends. The damaged batch's header tells both. If that is lost too, an erased batch is
// identified by its offsets and leader epoch, and the walk resumes at the next sound batch. Should
// the source lag in an erasure, that is still running, and its next round reads the new segment.

// A boundary is where a batch begins in the damaged file, or where that ends.
type boundary struct {
	pos    Position
	offset int64
}

// passDamaged moves pos past the damaged batch that b of a source replaces. It returns
// ErrOtherBatches if b cannot have been there.
func (p *patch) passDamaged(b record.Batch) error {
	old := p.damagedHeader(b)
	if old != nil || !p.foreign {
		p.damageAt, p.damageEnd = p.pos, b.LastOffset()+1
	}
	switch {
	case old != nil && old.CRC() == b.CRC():
		p.pos = p.pos.Add(b.Size())
		return nil
	case old != nil && hasErasedMore(old, b):
		return fmt.Errorf("%w: it has yet to erase records at offset %d", ErrOtherBatches, b.BaseOffset())
	case old != nil && isRecompressed(b) && sameFields(old, b) && p.hasSoundLength(old):
		p.pos = p.pos.Add(old.Size())
		return nil
	case p.resume == nil && isErased(b) && p.dense && p.next >= p.l.Thinned():
		p.findResume(old, b)
	}
	if p.resume == nil {
		p.pos = p.pos.Add(b.Size())
		return nil
	}

	// Up to there, pos counts the bytes that the batches take with any encoder.
	if isRecompressed(b) {
		p.pos += record.HeaderSize
	} else {
		p.pos = p.pos.Add(b.Size())
	}
	if lacksRecords(b, p.next) || p.pos > p.resume.pos && !p.cut {
		return fmt.Errorf("%w: it has other records below offset %d", ErrOtherBatches, p.resume.offset)
	}
	if b.LastOffset()+1 >= p.resume.offset {
		p.pos, p.resume = p.resume.pos, nil
	}
	return nil
}

// damagedHeader returns the header of the batch that b replaces, nil if it is lost. Its fields may
// be wrong if more than one byte of the batch is.
func (p *patch) damagedHeader(b record.Batch) record.Batch {
	header := p.scan.headerAt(p.pos)
	if p.resume != nil || header == nil || header.BaseOffset() != b.BaseOffset() {
		return nil
	}
	if header.CRC() != b.CRC() {
		if written := p.scan.mend(p.pos, p.next); written != nil {
			return written
		}
	}
	return header
}

// hasSoundLength reports whether the length in the header at pos leads to a batch, or to the end.
func (p *patch) hasSoundLength(header record.Batch) bool {
	end := p.pos.Add(header.Size())
	return header.Size() >= record.HeaderSize && (end == p.size || p.scan.leadsOn(header, end))
}

// findResume sets resume to the first sound batch after the damage, unless the walk has passed that:
// then the source's batches were too large. old is the result of damagedHeader.
func (p *patch) findResume(old, b record.Batch) {
	p.scan.skip(p.damageAt, p.damageEnd)
	if next := p.scan.headerAt(p.scan.pos); next == nil {
		left := p.size.Sub(p.pos)
		p.cut = p.cut || left > 0 && left < record.HeaderSize || old != nil && old.Size() > left
		p.resume = &boundary{p.size, p.end}
	} else if next.BaseOffset() > b.LastOffset() {
		p.resume = &boundary{p.scan.pos, next.BaseOffset()}
	}
}

// isErased reports whether an erasure, and nothing else, has removed records from b.
func isErased(b record.Batch) bool { return b.Count() <= b.LastOffsetDelta() && !b.Compacted() }

// isRecompressed reports whether each replica has compressed b itself.
func isRecompressed(b record.Batch) bool {
	return b.Codec() != record.None && (b.Count() <= b.LastOffsetDelta() || b.DeleteHorizon())
}

// hasErasedMore reports whether an erasure has left fewer records in old than b has. A count of 0
// is damage unless the batch is a bare header.
func hasErasedMore(old, b record.Batch) bool {
	return isErased(old) && old.LastOffsetDelta() == b.LastOffsetDelta() && old.Count() < b.Count() &&
		(old.Count() > 0 || old.Size() == record.HeaderSize)
}

// sameFields reports whether two headers agree in last offset, timestamps, producer and record count.
func sameFields(a, b record.Batch) bool {
	const from = record.ChecksummedFrom + 2 // after the attributes, which have the codec
	return bytes.Equal(a[from:record.HeaderSize], b[from:record.HeaderSize])
}
