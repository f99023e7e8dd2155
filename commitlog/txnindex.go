package commitlog

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"slices"
)

// AbortedTxn is one aborted transaction that a read_committed reader must skip: the data of
// ProducerID from FirstOffset up to its abort marker at LastOffset.
type AbortedTxn struct {
	ProducerID       int64
	FirstOffset      int64
	LastOffset       int64
	LastStableOffset int64 // of the log, as it was after the marker
}

// txnEntrySize is the size of an entry of .txnindex: version int16 = 0 and the four fields of
// AbortedTxn.
const txnEntrySize = 2 + 4*8

func (a AbortedTxn) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, 0)
	b = binary.BigEndian.AppendUint64(b, uint64(a.ProducerID))
	b = binary.BigEndian.AppendUint64(b, uint64(a.FirstOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(a.LastOffset))
	return binary.BigEndian.AppendUint64(b, uint64(a.LastStableOffset))
}

func decodeAborted(b []byte) AbortedTxn {
	return AbortedTxn{
		ProducerID:       int64(binary.BigEndian.Uint64(b[2:])),
		FirstOffset:      int64(binary.BigEndian.Uint64(b[10:])),
		LastOffset:       int64(binary.BigEndian.Uint64(b[18:])),
		LastStableOffset: int64(binary.BigEndian.Uint64(b[26:])),
	}
}

// validTxnIndex reports whether b is a sound .txnindex of a segment that begins at base.
func validTxnIndex(b []byte, base int64) bool {
	if len(b)%txnEntrySize != 0 {
		return false
	}
	last := base - 1
	for ; len(b) > 0; b = b[txnEntrySize:] {
		e := decodeAborted(b)
		if binary.BigEndian.Uint16(b) != 0 || e.LastOffset <= last || e.FirstOffset > e.LastOffset {
			return false
		}
		last = e.LastOffset
	}
	return true
}

// writeAborted puts an entry behind the counted ones of .txnindex, which the first one makes. It
// counts when its marker is in the log: until then the next one overwrites it. REQUIRES: the
// writer.
func (s *segment) writeAborted(a AbortedTxn) error {
	file, err := s.fs.Create(s.path(txnSuffix))
	if err == nil {
		_, err = file.WriteAt(a.append(nil), int64(s.aborted.Load())*txnEntrySize)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return storageError("writing a transaction index", err)
	}
	return nil
}

// trimTxnIndex makes .txnindex durable without the entries behind the counted ones: their markers
// were refused, never written, or cut off.
func (s *segment) trimTxnIndex() error {
	file, err := s.fs.OpenWrite(s.path(txnSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = errors.Join(file.Truncate(int64(s.aborted.Load())*txnEntrySize), file.Sync(), file.Close())
	}
	if err != nil {
		return storageError("writing a transaction index", err)
	}
	return nil
}

// readAborted returns the entries of the segment's .txnindex.
func (s *segment) readAborted() ([]byte, error) {
	n := int(s.aborted.Load())
	if n == 0 {
		return nil, nil
	}
	if b := s.txns.Load(); b != nil {
		return *b, nil
	}
	b, err := s.fs.ReadFile(s.path(txnSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errDropped
	}
	if err != nil {
		return nil, storageError("reading a transaction index", err)
	}

	// The file may have an entry more, whose marker is not in the log yet.
	return b[:min(n*txnEntrySize, len(b)/txnEntrySize*txnEntrySize)], nil
}

// Aborted lists the aborted transactions that overlap [from, upTo), by last offset.
func (l *Log) Aborted(from, upTo int64) ([]AbortedTxn, error) {
	// If the bucket has dropped a marker, consumers would skip the producer's later records, too.
	compacted := l.RemoteCompacted()
	aborted, err := l.storedAborted(from, upTo)
	return slices.DeleteFunc(aborted, func(a AbortedTxn) bool { return a.LastOffset < compacted }), err
}

// storedAborted is Aborted with the transactions that end below RemoteCompacted.
func (l *Log) storedAborted(from, upTo int64) ([]AbortedTxn, error) {
	for {
		v := l.view.Load()
		out, err := v.aborted(from, upTo)
		if !l.retry(v, &err) {
			return out, err
		}
	}
}

func (v *view) aborted(from, upTo int64) (out []AbortedTxn, err error) {
	for _, s := range v.segments[v.find(from):] {
		b, err := s.readAborted()
		if err != nil {
			return nil, err
		}
		var last bool
		out, last = AppendAborted(out, b, from, upTo)
		if last {
			break
		}
	}
	return out, nil
}

// AbortedBelow returns the entries of a segment's transaction index whose markers lie below offset
// end.
func AbortedBelow(index []byte, end int64) []byte {
	n := len(index)
	for n >= txnEntrySize && decodeAborted(index[n-txnEntrySize:]).LastOffset >= end {
		n -= txnEntrySize
	}
	return index[:n]
}

// AppendAborted appends to txns those of a segment's transaction index that overlap [from, upTo).
// last: none behind them does.
func AppendAborted(txns []AbortedTxn, index []byte, from, upTo int64) (_ []AbortedTxn, last bool) {
	for ; len(index) >= txnEntrySize; index = index[txnEntrySize:] {
		a := decodeAborted(index)
		if a.LastOffset >= from && a.FirstOffset < upTo {
			txns = append(txns, a)
		}

		// Transactions that ended later began at or above this last stable offset.
		if a.LastStableOffset >= upTo {
			return txns, true
		}
	}
	return txns, false
}

// EncodeAborted returns a transaction index of txns.
func EncodeAborted(txns []AbortedTxn) (index []byte) {
	for _, a := range txns {
		index = a.append(index)
	}
	return index
}
