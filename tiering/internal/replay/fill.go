package replay

import (
	"bufio"
	"iter"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/replication/rebuilt"
	"varve/tiering/internal/segment"
)

// fillBytes is how much of a tail goes into a log at a time, unless a batch is larger.
const fillBytes = 256 << 10

// mayFill reports whether the tail of p can go on as the end of a local log, and become segments later.
//
// Only a segment can state how transactions have ended whose markers are lost, or continue the copy of a compacted log.
// And the sweeper does not keep the objects of an earlier incarnation until segments have their records.
func (p *partition) mayFill() bool {
	isWhole := p.FinalOffset != nil && p.End >= *p.FinalOffset
	hasRecords := len(p.extents) > 0 || p.Resume != nil
	return isWhole && hasRecords && !p.isCopy() && !p.hasEarlierIncarnation
}

// fill offers the extents of p to its local log, and sets Target.Filled if that takes them.
func (p *partition) fill(scratch *spool, take func(*Target, rebuilt.Tail) error) {
	tail := rebuilt.Tail{Earlier: p.earlier(scratch)}
	if p.Below == 0 {
		tail = rebuilt.Tail{Start: p.start(), IsPartial: p.Resume != nil, Batches: scratch.batches(p.extents)}
	}
	p.Filled = take(p.Target, tail) == nil
}

// start returns the state with which a log begins that gets the extents of p.
func (p *partition) start() rebuilt.State {
	offset := p.From
	if len(p.extents) > 0 {
		offset = p.extents[0].base
	}
	epochs := segment.EpochsBelow(prependEpochs(p.before().Epochs, p.log.history()), offset)
	return rebuilt.State{Offset: offset, Epochs: epochs, Producers: p.before().Producers}
}

// earlier is rebuilt.Tail.Earlier for the extents of p.
func (p *partition) earlier(scratch *spool) iter.Seq2[commitlog.Earlier, error] {
	return func(yield func(commitlog.Earlier, error) bool) {
		var all []commitlog.Earlier
		producers := p.before().Producers
		for _, some := range splitExtents(p.extents) {
			log := scratch.join(some)
			x, err := commitlog.MakeIndexes(log, log.Size(), some[0].base, producers, indexInterval)
			if err != nil {
				yield(commitlog.Earlier{}, err)
				return
			}
			all = append(all, commitlog.Earlier{BaseOffset: some[0].base, EndOffset: some[len(some)-1].end,
				Log: log, Bytes: log.Size(), TxnIndex: x.TxnIndex, ProducerSnapshot: x.ProducerSnapshot,
				FirstSnapshot: producers})
			producers = x.ProducerSnapshot
		}

		for _, e := range slices.Backward(all) {
			e.Log = bufio.NewReaderSize(e.Log, int(min(e.Bytes, fillBytes)))
			if !yield(e, nil) {
				return
			}
		}
	}
}

// batches is rebuilt.Tail.Batches for extents.
func (s *spool) batches(extents []extent) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		log := s.join(extents)
		buf := make([]byte, min(log.Size(), fillBytes))
		for at := int64(0); at < log.Size(); {
			read := buf[:min(int64(len(buf)), log.Size()-at)]
			_, err := log.ReadAt(read, at)
			if err != nil {
				yield(nil, err)
				return
			}

			whole := record.Whole(read)
			if len(whole) == 0 && len(read) == len(buf) && at+int64(len(read)) < log.Size() {
				buf = make([]byte, 2*len(buf)) // the next batch is larger
				continue
			}
			if len(whole) == 0 {
				yield(nil, errBrokenSpool)
				return
			}
			if !yield(whole, nil) {
				return
			}
			at += int64(len(whole))
		}
	}
}
