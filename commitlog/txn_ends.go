package commitlog

import (
	"slices"
	"time"

	"varve/commitlog/record"
)

// A TxnEnd says how a transaction has ended that is open at some offset of a log.
type TxnEnd struct {
	ProducerID  int64
	FirstOffset int64
	Commit      bool
	// MarkerTime is the timestamp of its marker in ms, if only that follows the offset. It is -1 if
	// records of the transaction follow, or may.
	MarkerTime int64
}

// maxEndScan is how many bytes of batches TxnEnds looks through for markers. Each segment that a long
// transaction spans asks for its end.
const maxEndScan = 64 << 20

// TxnEnds returns how the transactions have ended that are open at offset, where a batch begins.
// snapshot is the producer snapshot there. It leaves out those whose end the log does not tell, as
// after damage or compaction.
func (l *Log) TxnEnds(snapshot []byte, offset int64) []TxnEnd {
	open, _ := ReadSnapshot(snapshot) // a broken one names none
	open = slices.DeleteFunc(open, func(p ProducerInfo) bool { return p.TxnStartOffset < 0 })
	if len(open) == 0 {
		return nil
	}
	v := l.view.Load()
	ends, far, err := v.findMarkers(open, offset)
	if err != nil || len(far) == 0 {
		return ends
	}

	// Those that are open no more are committed, unless an index lists them. An abort is listed before
	// its transaction is closed, so the producers are read first.
	current := l.Producers()
	aborted, err := l.storedAborted(offset, offset)
	if err != nil || l.Thinned() > offset {
		return ends
	}
	for _, p := range far {
		isOpen := func(q ProducerInfo) bool {
			return q.ProducerID == p.ProducerID && q.TxnStartOffset == p.TxnStartOffset
		}
		if !slices.ContainsFunc(current, isOpen) {
			commit := !slices.ContainsFunc(aborted, func(a AbortedTxn) bool { return a.ProducerID == p.ProducerID })
			ends = append(ends, TxnEnd{p.ProducerID, p.TxnStartOffset, commit, -1})
		}
	}
	return ends
}

// findMarkers looks for the next marker of each of open from offset on. far are the producers of
// which it has seen none within maxEndScan.
func (v *view) findMarkers(open []ProducerInfo, offset int64) (ends []TxnEnd, far []ProducerInfo, err error) {
	search := markerSearch{open: open, wrote: map[int64]bool{}, budget: maxEndScan}
	for _, s := range v.segments[v.find(offset):] {
		if damage := s.damage.Load(); damage != nil {
			return search.ends, nil, damage
		}
		if len(search.open) == 0 || search.budget <= 0 {
			continue
		}
		if err := search.scan(s, offset); err != nil {
			return search.ends, nil, err
		}
	}
	return search.ends, search.open, nil
}

// A markerSearch is one call of findMarkers.
type markerSearch struct {
	open   []ProducerInfo
	wrote  map[int64]bool // producers whose records it has passed
	budget int64          // bytes
	ends   []TxnEnd
}

func (m *markerSearch) scan(s *segment, offset int64) error {
	h := headerScan{s: s, end: Position(s.bytes())}
	defer h.close()
	for len(m.open) > 0 && m.budget > 0 && h.next() {
		if h.batch.BaseOffset() < offset {
			continue
		}
		m.budget -= h.batch.Size()
		id := h.batch.ProducerID()
		i := slices.IndexFunc(m.open, func(p ProducerInfo) bool { return p.ProducerID == id })
		if i < 0 {
			continue
		}
		if !h.batch.Control() {
			m.wrote[id] = true
			continue
		}

		end := TxnEnd{ProducerID: id, FirstOffset: m.open[i].TxnStartOffset, MarkerTime: h.batch.MaxTimestamp()}
		if m.wrote[id] {
			end.MarkerTime = -1
		}
		marker, isMarker, err := s.markerAt(h.at, h.batch.Size())
		if err != nil {
			return err
		}
		if end.Commit = marker.Commit; isMarker {
			m.ends = append(m.ends, end)
		}
		m.open = slices.Delete(m.open, i, i+1)
	}
	return h.err
}

// markerAt reads and checks the control batch at pos.
func (s *segment) markerAt(pos Position, size int64) (m record.Marker, isMarker bool, err error) {
	file, err := s.acquire()
	if err != nil {
		return m, false, err
	}
	defer s.release()
	b := make(record.Batch, size)
	if _, err := file.ReadAt(b, int64(pos)); err != nil {
		return m, false, err
	}
	if !b.CheckCRC() {
		return m, false, &CorruptionError{s.path(logSuffix), pos, b.BaseOffset(), "the CRC of a marker does not match"}
	}
	return record.ParseMarker(b)
}

// EndTxns (W) appends the markers of those of ends that are open in the log, as the leader of an
// epoch. It is for a log that goes on from before its markers. It returns how many it has appended.
func (l *Log) EndTxns(ends []TxnEnd, leaderEpoch int32, now time.Time) (n int, err error) {
	for _, p := range l.Producers() {
		i := slices.IndexFunc(ends, func(e TxnEnd) bool {
			return e.ProducerID == p.ProducerID && e.FirstOffset == p.TxnStartOffset
		})
		if i < 0 {
			continue
		}

		// With the epochs that the log knows, it refuses neither the producer nor a coordinator later.
		marker := record.Marker{Commit: ends[i].Commit, CoordinatorEpoch: max(0, p.CoordinatorEpoch)}
		batch := record.NewMarker(p.ProducerID, p.Epoch, marker, now.UnixMilli())
		if _, err := l.Append(batch, leaderEpoch, now); err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}
