package manifest

import (
	"encoding/binary"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// rowNumbers are the fields of a row but for its id and its strings. Those that most often differ
// from row to row come first, so that the set of those that do is a small number.
type rowNumbers [numberCount]int64

// The places in rowNumbers. A time takes three: Postgres has no nanoseconds, so the last one is 0.
const (
	atLength = iota // EndOffset - BaseOffset
	atMaxTimestamp
	atLogBytes
	atIdxBytes
	atCRC
	atStoredBytes
	atCreatedSeconds
	atCreatedMicros
	atChangedSeconds
	atChangedMicros
	atCreatedNanos
	atChangedNanos
	atBase
	atEpoch
	atTxnIndex
	atUploader
	atShares
	atState
	atPartition
	atTopicHigh
	atTopicLow
	atCompactedTo
	atNewClass // 1: the storage class differs from that of the row before, and follows the numbers
	numberCount
)

// A rowCoder packs or unpacks one row after the other. A packed row is its id, its reason, the set
// of its numbers that are not as expected, and by how much each of these differs, all as varints.
type rowCoder struct {
	expected rowNumbers
	reason   string // of the row before: rows with the same one share its bytes
	class    string // of the row before
}

// expectAfter has the coder expect a row that is like the one with these numbers, and follows it.
func (c *rowCoder) expectAfter(numbers *rowNumbers) {
	c.expected = *numbers
	c.expected[atBase] += numbers[atLength]
	c.expected[atNewClass] = 0
}

// append adds row to data, without the row that it shares.
func (c *rowCoder) append(data []byte, row *metadata.RemoteSegment) []byte {
	data = append(data, row.ID[:]...)
	data = appendString(data, row.Reason)

	numbers := numbersOfRow(row)
	numbers[atNewClass] = oneIf(row.StorageClass != c.class)
	var unexpected uint64
	for i, n := range numbers {
		if n != c.expected[i] {
			unexpected |= 1 << i
		}
	}
	data = binary.AppendUvarint(data, unexpected)

	for i, n := range numbers {
		if n != c.expected[i] {
			data = binary.AppendVarint(data, n-c.expected[i])
		}
	}
	if numbers[atNewClass] == 1 {
		c.class = row.StorageClass
		data = appendString(data, c.class)
	}
	c.expectAfter(&numbers)
	return data
}

func appendString(data []byte, s string) []byte {
	return append(binary.AppendUvarint(data, uint64(len(s))), s...)
}

// nextString undoes appendString, and returns the rest of data. It allocates only if s changes.
func nextString(data []byte, s *string) []byte {
	length, size := binary.Uvarint(data)
	if text := data[size:][:length]; string(text) != *s {
		*s = string(text)
	}
	return data[size:][length:]
}

// next fills row from the beginning of data, and returns the rest. If the row shares another one,
// Shares points to an empty row.
func (c *rowCoder) next(data []byte, row *metadata.RemoteSegment) []byte {
	id := uuid.UUID(data)
	data = nextString(data[len(id):], &c.reason)

	unexpected, size := binary.Uvarint(data)
	data = data[size:]
	numbers := c.expected
	for i := range numbers {
		if unexpected&(1<<i) != 0 {
			difference, size := binary.Varint(data)
			numbers[i] += difference
			data = data[size:]
		}
	}
	if numbers[atNewClass] == 1 {
		data = nextString(data, &c.class)
	}
	c.expectAfter(&numbers)

	*row = rowOfNumbers(&numbers)
	row.ID = id
	row.Reason, row.StorageClass = c.reason, c.class
	return data
}

func numbersOfRow(s *metadata.RemoteSegment) rowNumbers {
	topic := s.TopicPartition.TopicID
	created := int64(s.CreatedAt.Nanosecond())
	changed := int64(s.ChangedAt.Nanosecond())
	return rowNumbers{
		atTopicHigh: int64(binary.BigEndian.Uint64(topic[:8])), atTopicLow: int64(binary.BigEndian.Uint64(topic[8:])),
		atPartition: int64(s.TopicPartition.Partition), atBase: s.BaseOffset, atLength: s.EndOffset - s.BaseOffset,
		atEpoch: int64(s.LeaderEpoch), atState: int64(s.State), atMaxTimestamp: s.MaxTimestamp,
		atLogBytes: s.LogBytes, atIdxBytes: s.IdxBytes, atCRC: int64(s.LogCRC32C), atStoredBytes: s.StoredBytes,
		atTxnIndex: oneIf(s.HasTxnIndex), atUploader: int64(s.Uploader), atShares: oneIf(s.Shares != nil),
		atCompactedTo:    s.CompactedTo,
		atCreatedSeconds: s.CreatedAt.Unix(), atCreatedMicros: created / 1000, atCreatedNanos: created % 1000,
		atChangedSeconds: s.ChangedAt.Unix(), atChangedMicros: changed / 1000, atChangedNanos: changed % 1000,
	}
}

// rowOfNumbers undoes numbersOfRow.
func rowOfNumbers(n *rowNumbers) metadata.RemoteSegment {
	s := metadata.RemoteSegment{
		TopicPartition: metadata.TopicPartition{Partition: int32(n[atPartition])}, BaseOffset: n[atBase],
		EndOffset: n[atBase] + n[atLength], LeaderEpoch: int32(n[atEpoch]), State: metadata.SegmentState(n[atState]),
		MaxTimestamp: n[atMaxTimestamp], LogBytes: n[atLogBytes], IdxBytes: n[atIdxBytes], LogCRC32C: uint32(n[atCRC]),
		HasTxnIndex: n[atTxnIndex] == 1, Uploader: metadata.BrokerID(n[atUploader]), StoredBytes: n[atStoredBytes],
		CompactedTo: n[atCompactedTo],
		CreatedAt:   timeOfNumbers(n[atCreatedSeconds], n[atCreatedMicros]*1000+n[atCreatedNanos]),
		ChangedAt:   timeOfNumbers(n[atChangedSeconds], n[atChangedMicros]*1000+n[atChangedNanos]),
	}
	binary.BigEndian.PutUint64(s.TopicPartition.TopicID[:8], uint64(n[atTopicHigh]))
	binary.BigEndian.PutUint64(s.TopicPartition.TopicID[8:], uint64(n[atTopicLow]))
	if n[atShares] == 1 {
		s.Shares = &metadata.RemoteSegment{}
	}
	return s
}

// timeOfNumbers is time.Unix, but gives the zero time back as it was, without a location.
func timeOfNumbers(seconds, nanoseconds int64) time.Time {
	if t := time.Unix(seconds, nanoseconds); !t.IsZero() {
		return t
	}
	return time.Time{}
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
