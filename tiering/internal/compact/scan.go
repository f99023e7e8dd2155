package compact

import (
	"context"

	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// An input is a live segment in a pass. Its records have consecutive numbers, and a control batch counts as one.
type input struct {
	metadata.RemoteSegment
	records       span
	removed       int64 // how many of them go
	batches       int64
	maxBatchBytes int64
	lastOffset    int64 // of its last batch; -1: it has none
	// hasLeftovers is true if it has an empty batch that goes, or a marker that changes.
	hasLeftovers bool
}

// A scan reads all inputs once, and fills the key index.
type scan struct {
	*pass
	keys *keyIndex
	txns *transactions

	next        int64 // the number of the next record
	expireBelow int64 // the number of the first record at or above the horizon, or next
	lastBatch   int64 // the number of the first record in the last batch so far
	firstOpen   int64 // the first offset of a transaction that is open at the end; math.MaxInt64: none
	hasMarkers  bool
	mayExpire   bool // it has found a marker that a later pass may remove

	// lastMayGo says that the last batch so far is empty, or an expired marker. The last one of a segment stays.
	lastMayGo bool
}

// findRemoved flags the records that go, and returns the last scan that this took.
func (p *pass) findRemoved(ctx context.Context) (s *scan, err error) {
	store := p.newStore(p.limits.scratchBytes)
	defer store.close()
	keys := newKeyIndex(store, p.limits.memory/2)
	r := resolver{keyIndex: keys, flags: p.flags}

	for more := true; more; more = keys.nextScan() {
		s = &scan{pass: p, keys: keys, txns: newTransactions(p.flags)}
		if err := s.run(ctx); err != nil {
			return nil, err
		}
		r.expireBelow, r.lastBatch = s.expireBelow, s.lastBatch
		if err := r.resolve(ctx); err != nil {
			return nil, err
		}
	}

	s.mayExpire = s.mayExpire || r.keepsTombstones
	for i := range p.inputs {
		in := &p.inputs[i]
		in.removed = p.flags.countRemoved(in.records.from, in.records.to)
		s.mayExpire = s.mayExpire || s.hasMarkers && in.removed > 0
	}
	return s, p.flags.err
}

func (s *scan) run(ctx context.Context) error {
	for i := range s.inputs {
		in := &s.inputs[i]
		if err := s.checkWanted(ctx); err != nil {
			return err
		}
		if i > 0 && s.inputs[i-1].EndOffset < in.BaseOffset {
			s.txns.cutOff()
		}
		if err := s.readInput(ctx, in); err != nil {
			return err
		}
		s.showProgress("scan", in.EndOffset)
	}
	s.firstOpen = s.txns.cutOff()
	return nil
}

func (s *scan) readInput(ctx context.Context, in *input) error {
	*in = input{RemoteSegment: in.RemoteSegment, records: span{from: s.next}, lastOffset: -1}
	s.lastMayGo = false
	row := &in.RemoteSegment
	ctx = s.forReading(ctx, row)

	var index []byte
	if row.HasTxnIndex {
		bundle, err := segment.FetchBundle(ctx, s.Config.Bucket, row)
		if err != nil {
			return &segment.InputError{Row: row, Err: err}
		}
		index = bundle.TxnIndex
	}
	s.txns.beginSegment(row.BaseOffset, row.EndOffset, index)

	var own error // is no damage of the segment
	err := segment.EachBatch(ctx, s.Config.Bucket, row, func(b record.Batch) error {
		own = segment.Pace(ctx, s.limit, len(b))
		if own == nil {
			own = s.addBatch(in, b)
		}
		return own
	})
	if own != nil {
		return own
	}
	if err != nil {
		return &segment.InputError{Row: row, Err: err}
	}

	s.txns.endSegment(row.EndOffset)
	in.records.to = s.next
	s.metrics.read.Add(float64(row.LogBytes))
	return nil
}

func (s *scan) addBatch(in *input, b record.Batch) (err error) {
	in.hasLeftovers = in.hasLeftovers || s.lastMayGo
	in.batches++
	in.maxBatchBytes = max(in.maxBatchBytes, b.Size())
	in.lastOffset = b.LastOffset()
	s.lastBatch = s.next
	s.lastMayGo = b.Count() == 0

	if b.Control() {
		err = s.addControl(in, b)
	} else {
		err = s.addRecords(b)
	}
	if b.LastOffset() < s.horizon.Offset {
		s.expireBelow = s.next
	}
	return err
}

func (s *scan) addControl(in *input, b record.Batch) error {
	number := s.next
	s.next++
	m, isMarker, err := record.ParseMarker(b)
	if err != nil || !isMarker {
		return err
	}

	isEmpty := s.txns.addMarker(b, m)
	if isEmpty {
		s.flags.set(number, emptyMarker)
	}
	s.hasMarkers = true

	action := actionFor(b, isEmpty, s.horizon)
	s.lastMayGo = action == removeMarker
	in.hasLeftovers = in.hasLeftovers || action == stampMarker || action == unstampMarker
	s.mayExpire = s.mayExpire || isEmpty && action != removeMarker
	return nil
}

func (s *scan) addRecords(b record.Batch) error {
	first := s.next
	err := b.Walk(0, func(r *record.Record) error {
		number := s.next
		s.next++
		if r.Key == nil { // no compacted topic takes it; it was there before
			s.flags.set(number, removed)
			return nil
		}
		return s.keys.add(r.Key, number, r.Value == nil)
	})
	if b.Transactional() {
		s.txns.addBatch(b, span{first, s.next})
	}
	return err
}

// cleanTo returns the offset below which no tombstone has a value before it once the pass has finished. A tombstone in
// an open transaction has deleted nothing yet.
func (s *scan) cleanTo() int64 {
	return min(s.end(), s.firstOpen)
}
