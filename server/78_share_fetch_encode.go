package server

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/fetch"
	"varve/metadata"
)

// newShareFetchBody encodes resp, which has no error as a whole, around records that stay where they are. results
// own the records, and are released with the body. Versions 1 and 2 are alike.
func newShareFetchBody(resp *kmsg.ShareFetchResponse, records map[metadata.TopicPartition]*commitlog.Slice,
	results []fetch.PartitionResult) *fetchBody {
	b := fetchBodies.Get().(*fetchBody)
	b.results = results
	b.bytes = 0

	out := binary.BigEndian.AppendUint32(b.head, uint32(resp.ThrottleMillis))
	out = appendError(out, 0, nil)
	out = binary.BigEndian.AppendUint32(out, uint32(resp.AcquisitionLockTimeoutMillis))
	out = appendLength(out, len(resp.Topics), true)
	for _, t := range resp.Topics {
		out = appendLength(append(out, t.TopicID[:]...), len(t.Partitions), true)
		for i := range t.Partitions {
			p := &t.Partitions[i]
			out = b.appendShared(out, p, records[metadata.TopicPartition{TopicID: t.TopicID, Partition: p.Partition}])
		}
		out = append(out, 0)
	}

	out = appendLength(out, len(resp.NodeEndpoints), true)
	for _, e := range resp.NodeEndpoints {
		out = appendEndpoint(out, kmsg.FetchResponseBroker(e))
	}
	out = append(out, 0)
	b.head = out
	b.bytes += len(out)
	return b
}

// appendShared writes a partition of a ShareFetch response. records may be nil.
func (b *fetchBody) appendShared(out []byte, p *kmsg.ShareFetchResponseTopicPartition,
	records *commitlog.Slice) []byte {
	out = binary.BigEndian.AppendUint32(out, uint32(p.Partition))
	out = appendError(out, p.ErrorCode, p.ErrorMessage)
	out = appendError(out, p.AcknowledgeErrorCode, p.AcknowledgeErrorMessage)
	out = binary.BigEndian.AppendUint32(out, uint32(p.CurrentLeader.LeaderID))
	out = append(binary.BigEndian.AppendUint32(out, uint32(p.CurrentLeader.LeaderEpoch)), 0)

	if records == nil {
		out = appendLength(out, 0, true)
	} else {
		out = appendLength(out, records.Bytes, true)
		b.cuts = append(b.cuts, len(out))
		b.records = append(b.records, records)
		b.bytes += records.Bytes
	}

	out = appendLength(out, len(p.AcquiredRecords), true)
	for _, a := range p.AcquiredRecords {
		out = binary.BigEndian.AppendUint64(out, uint64(a.FirstOffset))
		out = binary.BigEndian.AppendUint64(out, uint64(a.LastOffset))
		out = append(binary.BigEndian.AppendUint16(out, uint16(a.DeliveryCount)), 0)
	}
	return append(out, 0)
}

func appendError(out []byte, code int16, message *string) []byte {
	return appendCompactString(binary.BigEndian.AppendUint16(out, uint16(code)), message)
}
