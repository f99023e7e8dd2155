package server

import (
	"encoding/binary"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/fetch"
)

// A fetchBody is the body of a Fetch response whose record bytes stay where they are. Everything
// else is encoded into head, and records are sent between its parts, from memory or straight from
// their files. kmsg would copy every record, and grow its buffer on the way.
//
//	head  [ ..cuts[0] )  records of partition 0  [ cuts[0]..cuts[1] )  records of partition 1  …  [ cuts[n-1].. )
type fetchBody struct {
	head    []byte
	cuts    []int              // where in head the records of each partition belong
	records []*commitlog.Slice // of each partition, in the order of the response
	results []fetch.PartitionResult
	bytes   int // of all
}

const (
	// fetchFlexible is the first version with compact lengths and tagged fields (KIP-482).
	fetchFlexible = 12
	// maxPooledHead bounds what an unusually wide fetch leaves in the pool, in bytes.
	maxPooledHead = 64 << 10
)

// fetchBodies keeps the buffers of heads. A head is small, whatever the size of the records.
var fetchBodies = sync.Pool{New: func() any { return new(fetchBody) }}

// newFetchBody encodes resp for a version. records[i] are those of the i-th partition of resp,
// whose RecordBatches are ignored. results own the records, and are released with the body.
func newFetchBody(resp *kmsg.FetchResponse, version int16, records []*commitlog.Slice,
	results []fetch.PartitionResult) *fetchBody {
	b := fetchBodies.Get().(*fetchBody)
	b.records = records
	b.results = results
	b.encode(resp, version)

	b.bytes = len(b.head)
	for _, r := range records {
		b.bytes += r.Bytes
	}
	return b
}

func (b *fetchBody) size() int { return b.bytes }

// setThrottle changes the first field of the answer.
func (b *fetchBody) setThrottle(millis int32) { binary.BigEndian.PutUint32(b.head, uint32(millis)) }

func (b *fetchBody) write(w *connWriter) error {
	// Each write of a socket wakes the peer, so the new records of several partitions share one.
	if w.socket != nil && b.isOneVector() {
		return w.sendVector(b.appendTo)
	}

	from := 0
	for i, cut := range b.cuts {
		w.buf = append(w.buf, b.head[from:cut]...)
		from = cut
		for _, piece := range b.records[i].Pieces {
			if err := w.sendPiece(piece); err != nil {
				return err
			}
		}
	}

	w.buf = append(w.buf, b.head[from:]...)
	return nil
}

// isOneVector reports whether all of b is in memory, and neither so small as to be copied nor more than one step.
func (b *fetchBody) isOneVector() bool {
	if b.bytes <= copyBelow || b.bytes > sendStep {
		return false
	}
	isFile := func(p commitlog.Piece) bool { return p.File != nil }
	hasFile := func(s *commitlog.Slice) bool { return slices.ContainsFunc(s.Pieces, isFile) }
	return !slices.ContainsFunc(b.records, hasFile)
}

// appendTo appends the bytes of b, which isOneVector, without a copy.
func (b *fetchBody) appendTo(vec net.Buffers) net.Buffers {
	from := 0
	for i, cut := range b.cuts {
		if len(b.records[i].Pieces) == 0 {
			continue
		}
		vec = append(vec, b.head[from:cut])
		from = cut
		for _, piece := range b.records[i].Pieces {
			vec = append(vec, piece.Mem)
		}
	}
	return append(vec, b.head[from:])
}

func (b *fetchBody) release() {
	fetch.Release(b.results)
	b.head = b.head[:0]
	b.cuts = b.cuts[:0]
	b.records = nil
	b.results = nil
	if cap(b.head) <= maxPooledHead {
		fetchBodies.Put(b)
	}
}

// encode writes the response without records into head, and notes the cuts. Which version has which
// fields is in Kafka's FetchResponse.json (4.3).
func (b *fetchBody) encode(r *kmsg.FetchResponse, version int16) {
	flexible := version >= fetchFlexible
	out := binary.BigEndian.AppendUint32(b.head, uint32(r.ThrottleMillis))
	if version >= 7 {
		out = binary.BigEndian.AppendUint16(out, uint16(r.ErrorCode))
		out = binary.BigEndian.AppendUint32(out, uint32(r.SessionID))
	}

	out = appendLength(out, len(r.Topics), flexible)
	partition := 0
	for i := range r.Topics {
		t := &r.Topics[i]
		out = appendTopicRef(out, t, version)
		out = appendLength(out, len(t.Partitions), flexible)
		for j := range t.Partitions {
			p := &t.Partitions[j]

			// The head has the length of the records. A cut marks where they belong.
			out = appendFetched(out, p, version)
			out = appendLength(out, b.records[partition].Bytes, flexible)
			b.cuts = append(b.cuts, len(out))

			partition++
			if flexible {
				out = appendFetchedTags(out, p)
			}
		}

		if flexible {
			out = append(out, 0)
		}
	}

	// Addresses of leaders are a tagged field, which older versions do not have.
	if flexible {
		out = appendEndpoints(out, r.Brokers)
	}
	b.head = out
}

// appendTopicRef writes the id of a topic or its name.
func appendTopicRef(out []byte, t *kmsg.FetchResponseTopic, version int16) []byte {
	switch {
	case version >= fetchTopicIDVersion:
		return append(out, t.TopicID[:]...)
	case version >= fetchFlexible:
		return append(appendLength(out, len(t.Topic), true), t.Topic...)
	}
	return append(binary.BigEndian.AppendUint16(out, uint16(len(t.Topic))), t.Topic...)
}

// appendEndpoints writes the tagged fields of the whole answer: node endpoints (0), if any.
func appendEndpoints(out []byte, brokers []kmsg.FetchResponseBroker) []byte {
	if len(brokers) == 0 {
		return append(out, 0)
	}

	// The length of a tagged field stands before it, so the field is built apart.
	field := appendLength(nil, len(brokers), true)
	for _, b := range brokers {
		field = appendEndpoint(field, b)
	}

	out = append(out, 1, 0) // one field, number 0
	return append(binary.AppendUvarint(out, uint64(len(field))), field...)
}

func appendEndpoint(out []byte, b kmsg.FetchResponseBroker) []byte {
	out = appendCompactString(binary.BigEndian.AppendUint32(out, uint32(b.NodeID)), &b.Host)
	out = appendCompactString(binary.BigEndian.AppendUint32(out, uint32(b.Port)), b.Rack)
	return append(out, 0)
}

// appendCompactString writes a string of a flexible version; nil is null.
func appendCompactString(out []byte, s *string) []byte {
	if s == nil {
		return appendLength(out, -1, true)
	}
	return append(appendLength(out, len(*s), true), *s...)
}

// appendFetched writes what stands before the records of a partition.
func appendFetched(out []byte, p *kmsg.FetchResponseTopicPartition, version int16) []byte {
	flexible := version >= fetchFlexible
	out = binary.BigEndian.AppendUint32(out, uint32(p.Partition))
	out = binary.BigEndian.AppendUint16(out, uint16(p.ErrorCode))
	out = binary.BigEndian.AppendUint64(out, uint64(p.HighWatermark))
	out = binary.BigEndian.AppendUint64(out, uint64(p.LastStableOffset))
	if version >= 5 {
		out = binary.BigEndian.AppendUint64(out, uint64(p.LogStartOffset))
	}

	// -1 is null. A consumer that reads committed records gets a list instead, be it empty.
	aborted := len(p.AbortedTransactions)
	if p.AbortedTransactions == nil {
		aborted = -1
	}
	out = appendLength(out, aborted, flexible)
	for _, a := range p.AbortedTransactions {
		out = binary.BigEndian.AppendUint64(out, uint64(a.ProducerID))
		out = binary.BigEndian.AppendUint64(out, uint64(a.FirstOffset))
		if flexible {
			out = append(out, 0)
		}
	}

	if version >= 11 {
		out = binary.BigEndian.AppendUint32(out, uint32(p.PreferredReadReplica))
	}
	return out
}

// appendFetchedTags writes the tagged fields of a partition: diverging epoch (0) and current leader
// (1), each only if set, each of a fixed size and without tags of its own. Varve's own follow.
func appendFetchedTags(out []byte, p *kmsg.FetchResponseTopicPartition) []byte {
	diverging := p.DivergingEpoch.Epoch != -1 || p.DivergingEpoch.EndOffset != -1
	leader := p.CurrentLeader.LeaderID != -1 || p.CurrentLeader.LeaderEpoch != -1

	// The number of fields stands before them. There are three at most, so it takes one byte.
	count := len(out)
	out = append(out, 0)

	if diverging {
		out[count]++
		out = append(out, 0, 4+8+1)
		out = binary.BigEndian.AppendUint32(out, uint32(p.DivergingEpoch.Epoch))
		out = binary.BigEndian.AppendUint64(out, uint64(p.DivergingEpoch.EndOffset))
		out = append(out, 0)
	}

	if leader {
		out[count]++
		out = append(out, 1, 4+4+1)
		out = binary.BigEndian.AppendUint32(out, uint32(p.CurrentLeader.LeaderID))
		out = binary.BigEndian.AppendUint32(out, uint32(p.CurrentLeader.LeaderEpoch))
		out = append(out, 0)
	}

	if n := p.UnknownTags.Len(); n > 0 {
		out[count] += byte(n)
		out = p.UnknownTags.AppendEach(out)
	}
	return out
}

// appendLength writes the length of an array or of bytes, -1 for null: compact, which is one more
// as a varint, or in four bytes.
func appendLength(out []byte, n int, compact bool) []byte {
	if compact {
		return binary.AppendUvarint(out, uint64(n+1))
	}
	return binary.BigEndian.AppendUint32(out, uint32(n))
}
