package replay

import (
	"iter"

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
	isCopy := p.Compacted || len(p.Live) > 0 && p.Live[len(p.Live)-1].IsOfCopy()
	return isWhole && len(p.extents) > 0 && !isCopy && !p.hasEarlierIncarnation
}

// fill offers the extents of p to its local log, and sets Target.Filled if that takes them.
func (p *partition) fill(scratch *spool, take func(*Target, rebuilt.Tail) error) {
	epochs := prependEpochs(p.before().Epochs, p.log.history())
	start := rebuilt.State{Offset: p.extents[0].base, Producers: p.before().Producers}
	start.Epochs = segment.EpochsBelow(epochs, start.Offset)
	err := take(p.Target, rebuilt.Tail{Start: start, Batches: scratch.batches(p.extents)})
	p.Filled = err == nil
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
