package commitlog

import (
	"fmt"
	"io"
	"math"
	"time"
)

// Sealed is a sealed segment held open for upload: its files stay until Release, whatever retention
// does.
type Sealed struct {
	SegmentInfo
	Log              io.ReaderAt // [0, Bytes)
	Index, TimeIndex []byte
	TxnIndex         []byte       // nil without aborted transactions
	ProducerSnapshot []byte       // at EndOffset
	Epochs           []EpochEntry // the history up to EndOffset
	s                *segment
	skew             skewRange
}

// OpenSealed opens the sealed segment at base from offset from on, where a batch begins: all of it
// if from is base. It is durable then, so that no crash takes from the log what somebody else
// keeps. OFFSET_OUT_OF_RANGE if there is none (any more); a CorruptionError if it is known to be
// damaged.
func (l *Log) OpenSealed(base, from int64) (*Sealed, error) {
	return l.OpenSealedPart(base, from, math.MaxInt64)
}

// OpenSealedPart is OpenSealed, but leaves out what lies at and above offset to. A batch has to
// begin there, unless the segment ends before.
func (l *Log) OpenSealedPart(base, from, to int64) (*Sealed, error) {
	for {
		v := l.view.Load()
		i := v.find(base)
		if v.segments[i].base != base || i+1 == len(v.segments) {
			return nil, outOfRange(l, base, l.localStart(v), v.active().base)
		}
		sealed, err := l.openSealed(v, i, from, to)
		if !l.retry(v, &err) {
			return sealed, err
		}
	}
}

func (l *Log) openSealed(v *view, i int, from, to int64) (_ *Sealed, err error) {
	s := v.segments[i]
	if damage := s.damage.Load(); damage != nil {
		return nil, damage
	}
	if err := l.finishSeal(s); err != nil && !noSpace(err) { // without space its indexes are in memory still
		return nil, err
	}
	out := &Sealed{SegmentInfo: v.info(i), s: s, skew: s.w.skew}
	out.Epochs = l.epochs.below(out.EndOffset)

	file, err := s.acquire()
	if err != nil {
		return nil, err
	}
	out.Log = file.OS()
	if err = l.readSealed(s, out); err == nil && (from > s.base || to < out.EndOffset) {
		err = l.cutSealed(s, out, from, to)
	}
	if err != nil {
		s.release()
		return nil, err
	}
	return out, nil
}

// borderAt returns where the batches from offset on begin, of those in the first size bytes.
func (s *segment) borderAt(offset int64, size Position) (Position, error) {
	at, found, err := s.locate(offset, size)
	if err == nil && found && at.base < offset {
		err = &CorruptionError{s.path(logSuffix), at.pos, at.base, fmt.Sprintf("no batch begins at offset %d", offset)}
	}
	return at.pos, err
}

// endSealed makes out end at offset to, in all but its indexes of offsets and times.
func (l *Log) endSealed(s *segment, out *Sealed, to int64) error {
	end, err := s.borderAt(to, Position(out.Bytes))
	if err != nil {
		return err
	}
	state, err := l.producersAt(to, time.Now())
	if err != nil {
		return err
	}

	out.Bytes = int64(end)
	out.EndOffset = to
	out.Epochs = l.epochs.below(to)
	out.TxnIndex = AbortedBelow(out.TxnIndex, to)
	out.ProducerSnapshot = state.encode()
	return nil
}

// cutSealed leaves of out the offsets [from, to), with indexes of their own.
func (l *Log) cutSealed(s *segment, out *Sealed, from, to int64) error {
	if to < out.EndOffset {
		if err := l.endSealed(s, out, to); err != nil {
			return err
		}
	}
	size := Position(out.Bytes)
	start, err := s.borderAt(from, size)
	if err != nil {
		return err
	}

	// Index entries count from the base of their segment, so this part needs indexes of its own.
	rest := newSegment(s.fs, s.dir, from)
	x := &index{}
	h := headerScan{s: s, pos: start, end: size}
	defer h.close()
	if err := rest.countAll(x, &h, l.cfg.Load().IndexIntervalBytes); err != nil {
		return err
	}
	x.addTime(rest.maxTs.Load(), uint32(rest.w.maxTsOffset-from))
	out.Index, out.TimeIndex = x.bytes()

	for len(out.TxnIndex) > 0 && decodeAborted(out.TxnIndex).LastOffset < from {
		out.TxnIndex = out.TxnIndex[txnEntrySize:]
	}
	if len(out.TxnIndex) == 0 {
		out.TxnIndex = nil
	}

	out.Bytes = size.Sub(start)
	out.Log = io.NewSectionReader(out.Log, int64(start), out.Bytes)
	out.BaseOffset = from
	out.MaxTimestamp = rest.maxTs.Load()
	out.HasTxnIndex = out.TxnIndex != nil
	return nil
}

// readSealed reads the small files, or takes what the keeper has yet to write.
func (l *Log) readSealed(s *segment, out *Sealed) (err error) {
	s.sealing.Lock()
	defer s.sealing.Unlock()
	if s.sealing.dropped {
		return errDropped
	}
	out.ProducerSnapshot = s.sealing.snapshot
	if x := s.mem.Load(); x != nil {
		out.Index, out.TimeIndex = x.bytes()
	} else {
		if out.Index, err = s.fs.ReadFile(s.path(indexSuffix)); err != nil {
			return storageError("reading an index", err)
		}
		if out.TimeIndex, err = s.fs.ReadFile(s.path(timeSuffix)); err != nil {
			return storageError("reading an index", err)
		}
		out.Index = out.Index[:validOffsets(out.Index, Position(out.Bytes))]
		out.TimeIndex = out.TimeIndex[:validTimes(out.TimeIndex)]
	}

	if out.TxnIndex, err = s.readAborted(); err != nil {
		return err
	}
	if out.ProducerSnapshot != nil {
		return nil
	}
	if out.ProducerSnapshot, err = s.fs.ReadFile(segmentPath(s.dir, out.EndOffset, snapshotSuffix)); err == nil {
		return nil
	}

	// A directory that Kafka wrote may lack the snapshot, and a disk may not give it back.
	state, err := l.producersAt(out.EndOffset, time.Now())
	if err != nil {
		return err
	}
	out.ProducerSnapshot = state.encode()
	return nil
}

// Release lets the files go. It is called once.
func (s *Sealed) Release() {
	s.s.release()
	s.Log = nil
}
