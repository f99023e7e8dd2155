package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"varve/commitlog/record"
)

// A Source returns committed batches of another replica of the log, from the first one that ends at
// or behind offset. The last one may be cut short. The caller may keep the bytes.
type Source func(offset int64) ([]byte, error)

// ErrOtherBatches says that the batches of another replica are not those that a segment has lost.
// Compaction or an erasure has gone further in one of the two logs.
var ErrOtherBatches = errors.New("the other replica does not have the same batches there")

// errUnindexed keeps a batch out that readers could take for committed although it was aborted.
var errUnindexed = errors.New("a damaged batch belongs to a transaction that the index may lack since a crash")

// Patch rewrites the sealed segment at base. It keeps the sound batches, and takes each damaged one
// from the first of sources that gives it soundly. So the sources may be damaged in other places.
// throttle is told of the bytes that are written, and its error ends the work.
//
// Readers and the writer are not disturbed, and a crash leaves the old file or the new one. After
// an error the segment is as it was, unless it has left the log meanwhile.
//
// REQUIRES: the segment lies below the high watermark.
func (l *Log) Patch(base int64, sources []Source, throttle func(bytes int) error) error {
	v := l.view.Load()
	i := v.find(base)
	s := v.segments[i]
	if s.base != base || i+1 == len(v.segments) {
		return errChanged
	}

	// The producer snapshot behind the segment is never written once the segment is replaced.
	if err := l.finishSeal(s); err != nil {
		return err
	}
	file, err := s.acquire()
	if err != nil {
		return err
	}
	defer s.release()

	p := &patch{l: l, file: file, size: s.size(), end: v.endOf(i), sources: sources, next: base, dense: true}
	p.recovered = len(s.lost) > 0
	p.scan = batchScan{file: file, end: p.size, upTo: p.end, epoch: -1}
	p.check = l.verifier(s, file, p.end, p.size)
	defer p.check.release()

	err = l.replace([]*segment{s}, p.end, func(r *replacement) error {
		// All batches stay, and so the transaction index stays as it is.
		aborted, err := s.readAborted()
		if err != nil {
			return err
		}
		r.txns = slices.Clone(aborted)
		r.changed = true
		return p.fill(r, throttle)
	})
	if err == nil {
		l.dir.metrics.repaired.Inc()
		l.dir.logger.Info("a damaged segment is repaired", "log", l.name, "first_offset", base)
	}
	return err
}

// A patch is one walk over a damaged segment. A batch of a source takes the place of as many bytes
// as it has, so the walk needs no damaged length to find the next sound batch. patch_resync.go has the
// exceptions.
type patch struct {
	l       *Log
	file    io.ReaderAt
	check   *verifier
	scan    batchScan // of the damaged file
	size    Position  // of the damaged file
	end     int64     // of the segment's offsets
	sources []Source
	// recovered says that recovery has met the damage, and has made the transaction index without
	// the damaged batches.
	recovered bool

	pos     Position // of the next batch
	next    int64    // the least base offset that it may have
	fetched []byte   // what a source has sent behind the last batch that was taken
	foreign bool     // the last batch came from a source
	dense   bool     // compaction has removed nothing below next
	cut     bool     // the damaged file has lost its end

	damageAt  Position  // of the last damaged batch whose position is certain
	damageEnd int64     // the offset after that batch
	resume    *boundary // where the damage ends, if pos is only a lower bound
}

// fill writes all batches of the segment to r.
func (p *patch) fill(r *replacement, throttle func(bytes int) error) error {
	for p.next < p.end && p.mayHaveMore() {
		b, err := p.nextBatch()
		if err != nil {
			return err
		}
		if b == nil {
			break
		}

		p.dense = p.dense && !lacksRecords(b, p.next)
		p.next = b.LastOffset() + 1
		if err := throttle(len(b)); err != nil {
			return err
		}
		if err := r.add(b, p.l.cfg.Load().IndexIntervalBytes); err != nil {
			return err
		}
	}

	if !p.fits() {
		return fmt.Errorf("%w: the segment would have %d bytes instead of %d", ErrOtherBatches, p.pos, p.size)
	}
	return nil
}

// mayHaveMore reports whether the segment may have had another batch. Behind a batch of a source,
// only the source can tell. Where compaction has removed nothing, a file that ends early has lost
// its last batches.
func (p *patch) mayHaveMore() bool {
	return p.pos < p.size || p.foreign || p.next >= p.l.Thinned()
}

// fits reports whether the walk has written what the segment had. pos counts recompressed batches
// with the size that they had here.
//
// Compaction and erasure only take records away, so the same size means the same records. More
// bytes would bring back what was erased or deleted here. Fewer may lack a tombstone or a marker,
// unless every offset still has its batch: then the source has only erased first.
func (p *patch) fits() bool {
	complete := p.dense && p.next == p.end
	return p.pos == p.size && p.resume == nil || complete && (p.pos < p.size || p.cut)
}

// nextBatch returns the batch that follows, from the file if it is sound there, and moves pos past
// it. It returns nil if the segment has no more.
func (p *patch) nextBatch() (record.Batch, error) {
	if b := p.own(); b != nil {
		p.foreign = false
		p.fetched = nil
		p.pos = p.pos.Add(b.Size())
		return b, nil
	}

	b, err := p.fetch()
	if err != nil || b.BaseOffset() >= p.end {
		return nil, err
	}
	if b.LastOffset() >= p.end {
		return nil, fmt.Errorf("%w: one reaches beyond offset %d", ErrOtherBatches, p.end)
	}

	if p.recovered && b.Transactional() {
		return nil, errUnindexed
	}

	p.cut = p.cut || p.endsWithin(b) || p.pos == p.size && !p.foreign
	err = p.passDamaged(b)
	p.foreign = true
	return b, err
}

// own returns the batch at pos, nil unless it is sound and surely the next one.
func (p *patch) own() record.Batch {
	header, err := p.check.bytes(p.pos, record.HeaderSize)
	if err != nil || p.resume != nil {
		return nil
	}
	base := record.Batch(header).BaseOffset()
	length := record.Batch(header).Size()

	// A gap may be a damaged base offset, or hide a batch that was lost with the one before.
	if base < p.next || base > p.next && (p.foreign || p.next >= p.l.Thinned()) {
		return nil
	}
	if soundTo, _ := p.check.check(p.pos, p.pos.Add(max(length, 1))); soundTo == p.pos {
		return nil
	}

	// The verifier keeps nothing, and a failing disk may give other bytes the second time.
	b := make(record.Batch, length)
	if _, err := p.file.ReadAt(b, int64(p.pos)); err != nil || b.Size() != length || p.checkBatch(b) != nil {
		return nil
	}
	return b
}

// fetch returns the batch of a source that follows next. It may lie behind the segment.
func (p *patch) fetch() (record.Batch, error) {
	if b, err := p.takeFetched(); err == nil {
		return b, nil
	}

	var failures []error
	for _, source := range p.sources {
		var b record.Batch
		var err error
		if p.fetched, err = source(p.next); err == nil {
			b, err = p.takeFetched()
		}
		if err == nil {
			return b, nil
		}
		failures = append(failures, err)
	}
	return nil, errors.Join(fmt.Errorf("no other replica gives offset %d", p.next), errors.Join(failures...))
}

// takeFetched takes the first batch off what a source has sent.
func (p *patch) takeFetched() (b record.Batch, err error) {
	if b, p.fetched, err = record.Split(p.fetched); err != nil {
		return nil, errors.New("a replica has sent no whole batch")
	}
	return b, p.checkBatch(b)
}

// checkBatch returns an error unless b is sound and may follow. Two batches with the same offset
// and leader epoch were written by the same leader, and are the same.
func (p *patch) checkBatch(b record.Batch) error {
	epoch := p.l.epochs.at(b.BaseOffset())
	switch {
	case b.Magic() != record.Magic2 || !b.CheckCRC() || b.LastOffsetDelta() < 0:
		return errors.New("a replica has sent a damaged batch")
	case b.BaseOffset() < p.next:
		return fmt.Errorf("a replica has sent a batch that begins at offset %d", b.BaseOffset())
	case epoch >= 0 && epoch != b.LeaderEpoch():
		return fmt.Errorf("a replica has sent a batch of leader epoch %d, not %d", b.LeaderEpoch(), epoch)
	}
	return nil
}

// endsWithin reports whether the rest of the file is the beginning of b, and no more.
func (p *patch) endsWithin(b record.Batch) bool {
	left := p.size.Sub(p.pos)
	if left <= 0 || left >= b.Size() {
		return false
	}
	rest := make([]byte, left)
	_, err := p.file.ReadAt(rest, int64(p.pos))
	return err == nil && bytes.HasPrefix(b, rest)
}
