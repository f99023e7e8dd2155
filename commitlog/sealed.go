package commitlog

import (
	"fmt"
	"io"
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
}

// OpenSealed opens the sealed segment at base from offset from on, where a batch begins: all of it
// if from is base. It is durable then, so that no crash takes from the log what somebody else
// keeps. OFFSET_OUT_OF_RANGE if there is none (any more); a CorruptionError if it is known to be
// damaged.
func (l *Log) OpenSealed(base, from int64) (*Sealed, error) {
	for {
		v := l.view.Load()
		i := v.find(base)
		if v.segments[i].base != base || i+1 == len(v.segments) {
			return nil, outOfRange(l, base, l.localStart(v), v.active().base)
		}
		sealed, err := l.openSealed(v, i, from)
		if !l.retry(v, &err) {
			return sealed, err
		}
	}
}

func (l *Log) openSealed(v *view, i int, from int64) (_ *Sealed, err error) {
	s := v.segments[i]
	if damage := s.damage.Load(); damage != nil {
		return nil, damage
	}
	if err := l.finishSeal(s); err != nil && !noSpace(err) { // without space its indexes are in memory still
		return nil, err
	}
	out := &Sealed{SegmentInfo: v.info(i), s: s}
	out.Epochs = l.epochs.below(out.EndOffset)

	file, err := s.acquire()
	if err != nil {
		return nil, err
	}
	out.Log = file.OS()
	if err = l.readSealed(s, out); err == nil && from > s.base {
		err = l.cutSealed(s, out, from)
	}
	if err != nil {
		s.release()
		return nil, err
	}
	return out, nil
}

// cutSealed leaves of out what lies at and above offset from, with indexes of its own.
func (l *Log) cutSealed(s *segment, out *Sealed, from int64) error {
	size := Position(out.Bytes)
	at, found, err := s.locate(from, size)
	if err != nil {
		return err
	}
	if found && at.base < from {
		return &CorruptionError{s.path(logSuffix), at.pos, at.base, fmt.Sprintf("no batch begins at offset %d", from)}
	}

	// Index entries count from the base of their segment, so this part needs indexes of its own.
	rest := newSegment(s.fs, s.dir, from)
	x := &index{}
	h := headerScan{s: s, pos: at.pos, end: size}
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

	out.Bytes = size.Sub(at.pos)
	out.Log = io.NewSectionReader(out.Log, int64(at.pos), out.Bytes)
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
