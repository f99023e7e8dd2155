package commitlog

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"varve/commitlog/record"
)

// Positions of header fields that no CRC covers, and of the CRC.
const (
	lengthAt = 8
	magicAt  = 16
	crcAt    = 17
)

// mend returns the batch at pos as it was written, nil unless a single byte of it is wrong. from is
// the offset that was to follow. Nothing is written: recovery wants to know whether all of the
// batch was there, and what it told of its producer.
func (s *batchScan) mend(pos Position, from int64) record.Batch {
	header := s.headerAt(pos)
	if header == nil {
		return nil
	}
	if b := s.copyAt(pos, header.Size()); b != nil && s.mendBytes(b, pos, from) {
		return b
	}

	// Two bytes are wrong. Or these are the zeros that were written ahead, as in most logs after a
	// crash.
	if header.Magic() != record.Magic2 {
		return nil
	}
	return s.mendLength(header, pos, from)
}

// copyAt returns a copy of the size bytes at pos, nil if that is no batch's size, or the file does
// not have them.
func (s *batchScan) copyAt(pos Position, size int64) record.Batch {
	if size < record.HeaderSize || size > s.end.Sub(pos) {
		return nil
	}
	s.pos = pos
	return slices.Clone(record.Batch(s.bytes(size)))
}

// mendBytes puts the wrong byte of b right, which begins at pos, and reports whether b is sound
// then. Its length field is taken as it is.
func (s *batchScan) mendBytes(b record.Batch, pos Position, from int64) bool {
	behind := pos.Add(int64(len(b)))
	sum := crc32.Checksum(b[record.ChecksummedFrom:], castagnoli)
	switch diff := sum ^ b.CRC(); {
	case diff != 0 && inOneByte(uint64(diff)):
		binary.BigEndian.PutUint32(b[crcAt:], sum)
	case diff != 0:
		if !mendRecords(b, diff) {
			return false
		}
	case b.Magic() != record.Magic2:
		b[magicAt] = record.Magic2
	case s.misplaced(b, behind, from) == "":
		return false // it is not its bytes that are wrong
	default:
		s.mendPlace(b, behind, from)
	}
	return b.Magic() == record.Magic2 && b.LastOffsetDelta() >= 0 && s.misplaced(b, behind, from) == ""
}

// mendPlace puts the base offset or else the leader epoch of b right, as the batches around it have
// them.
func (s *batchScan) mendPlace(b record.Batch, behind Position, from int64) {
	if was := b.BaseOffset(); was != from && inOneByte(uint64(was^from)) {
		b.SetBaseOffset(from)
		if s.misplaced(b, behind, from) == "" {
			return
		}
		b.SetBaseOffset(was)
	}

	epoch := s.epoch
	if next := s.headerAt(behind); epoch < 0 && next != nil {
		epoch = next.LeaderEpoch()
	}
	if inOneByte(uint64(uint32(b.LeaderEpoch() ^ epoch))) {
		b.SetLeaderEpoch(epoch)
	}
}

// mendRecords finds the byte that the CRC covers and that explains why it is off by diff, and puts
// it right. What a wrong byte does to the CRC is undone step by step from the end: where all that
// is left fits into a byte, that is the one. By chance that happens in one of 16 million bytes, so
// the records have to parse as well.
func mendRecords(b record.Batch, diff uint32) bool {
	zeros := true // all that was looked at
	for at := len(b) - 1; at >= record.ChecksummedFrom; at-- {
		i := crcByTop[diff>>24]
		diff = (diff^castagnoli[i])<<8 | uint32(i)
		zeros = zeros && b[at] == 0
		if diff > 0xff || zeros { // what ends in zeros may be a write that was cut short by a few bytes
			continue
		}
		b[at] ^= byte(diff)
		if b.Skim(func(*record.Record) error { return nil }) == nil {
			return true
		}
		b[at] ^= byte(diff)
	}
	return false
}

// crcByTop gives the entry of the CRC table whose highest byte is the index.
var crcByTop = func() (byTop [256]byte) {
	for i, entry := range castagnoli {
		byTop[entry>>24] = byte(i)
	}
	return byTop
}()

// mendLength tries all lengths that differ in one byte from the one that the header has. The right
// one leads to the end of the file or to a batch that goes on from there, and its CRC is right.
func (s *batchScan) mendLength(header record.Batch, pos Position, from int64) record.Batch {
	for at := lengthAt; at < lengthAt+4; at++ {
		for wrong := 1; wrong < 256; wrong++ {
			length := slices.Clone(header)
			length[at] ^= byte(wrong)
			behind := pos.Add(length.Size())
			if length.Size() < record.HeaderSize || behind > s.end {
				continue
			}

			// Most of the 1,020 lengths lead nowhere. A look at the next header finds that out
			// without computing a CRC.
			if behind < s.end && !s.leadsOn(header, behind) {
				continue
			}

			b := s.copyAt(pos, length.Size())
			if b == nil {
				return nil // the disk does not give it back
			}
			copy(b, length)
			if b.CheckCRC() && b.Magic() == record.Magic2 && b.LastOffsetDelta() >= 0 &&
				s.misplaced(b, behind, from) == "" {
				return b
			}
		}
	}
	return nil
}

// leadsOn reports whether what begins at behind looks like a batch that follows b, so that it is
// worth a CRC to know.
func (s *batchScan) leadsOn(b record.Batch, behind Position) bool {
	next := s.headerAt(behind)
	if next == nil {
		return false
	}
	at := next.BaseOffset()
	return at == b.LastOffset()+1 || next.Magic() == record.Magic2 && at > b.LastOffset() && at < s.upTo
}

// inOneByte reports whether all bits of x that are set lie in one of its bytes.
func inOneByte(x uint64) bool {
	for ; x > 0xff; x >>= 8 {
		if x&0xff != 0 {
			return false
		}
	}
	return true
}
