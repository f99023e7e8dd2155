package replica

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

const (
	// copiedAtOnce is how many bytes CopyRecords reads at once, unless a batch is larger.
	copiedAtOnce = 8 << 20
	// copyWait is how long another replica may wait for records before it answers that it has none.
	copyWait = time.Second
)

// Holders returns the brokers on whose disks the partition's records begin at or below offset, this
// one first. Deleted records count as long as they are there. Others do not tell where those begin,
// so a broker may be named that does not have or give them. err says which replicas have not
// answered: they may have them, too.
func (p *Partition) Holders(ctx context.Context, offset int64) (holders []metadata.BrokerID, err error) {
	self := p.manager.cfg.Self
	if p.Log().FirstSegment() <= offset {
		holders = append(holders, self)
	}

	for _, id := range p.want.Load().state.Replicas {
		if id == self {
			continue
		}
		first, silent := p.firstOf(ctx, id)
		if silent != nil {
			err = errors.Join(err, silent)
		} else if first <= max(offset, p.Log().LogStart()) {
			holders = append(holders, id)
		}
	}
	return holders, err
}

// CopyRecords writes to w the batches with offsets in [from, to) that broker id has, byte for byte.
// It reads them from the log here, or from another replica as a consumer does: that one gives no
// deleted ones, which is OFFSET_OUT_OF_RANGE. It ends without an error where the broker has no more
// of them: the caller has to know what it wants.
func (p *Partition) CopyRecords(ctx context.Context, id metadata.BrokerID, from, to int64, w io.Writer) error {
	if id == p.manager.cfg.Self {
		return copyBatches(from, to, w, func(offset int64) ([]byte, error) {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			return readBytes(p.Log(), offset, to)
		})
	}

	return p.manager.converse(ctx, id, func(conn Conn) error {
		return copyBatches(from, to, w, func(offset int64) ([]byte, error) { return p.fetchFrom(ctx, conn, offset) })
	})
}

// copyBatches writes what read returns for one offset after another, but no batch at or behind to.
func copyBatches(from, to int64, w io.Writer, read func(offset int64) ([]byte, error)) error {
	for from < to {
		data, err := read(from)
		if err != nil {
			return err
		}

		// The last batch may be cut short. It comes again, whole, with the next read.
		n := 0
		for n < len(data) {
			b, _, err := record.Split(data[n:])
			if err != nil || b.BaseOffset() >= to {
				break
			}
			n += len(b)
			from = b.LastOffset() + 1
		}
		if n == 0 {
			return nil
		}
		if _, err := w.Write(data[:n]); err != nil {
			return err
		}
	}
	return nil
}

// readBytes returns some batches of the log from offset on, deleted ones as well.
func readBytes(l *commitlog.Log, offset, to int64) ([]byte, error) {
	s, err := l.ReadStored(offset, to, copiedAtOnce, true)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	return s.AppendTo(nil)
}

// fetchFrom returns some batches from offset on that the replica at the other end of conn has; none
// if it has no more. They stay until the second next call.
func (p *Partition) fetchFrom(ctx context.Context, conn Conn, offset int64) ([]byte, error) {
	// A broker that falls silent must not hold the caller for ever.
	silence := time.AfterFunc(p.manager.cfg.Broker().ReplicaSocketTimeout+copyWait, func() { _ = conn.Close() })
	defer silence.Stop()

	for {
		resp, err := askFetch(conn, p.fetchOf(offset))
		if err != nil {
			return nil, errors.Join(err, ctx.Err())
		}
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			found := &resp.Topics[0].Partitions[0]
			return found.RecordBatches, kerr.ErrorForCode(found.ErrorCode)
		}

		// A broker whose clients read too much answers without any partition, and says when to
		// come again.
		if resp.ThrottleMillis <= 0 {
			return nil, kafkaerr.New(kerr.UnknownServerError, "answer to Fetch: %+v", resp)
		}
		silence.Reset(time.Duration(resp.ThrottleMillis)*time.Millisecond + p.manager.cfg.Broker().ReplicaSocketTimeout)
		select {
		case <-time.After(time.Duration(resp.ThrottleMillis) * time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// fetchOf returns a consumer's request for records from offset on: it acknowledges nothing, and
// followers answer it, too (KIP-392).
func (p *Partition) fetchOf(offset int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.Version = fetchVersion
	req.MaxWaitMillis = int32(copyWait.Milliseconds())
	req.MinBytes = 1
	req.MaxBytes = copiedAtOnce

	rp := kmsg.NewFetchRequestTopicPartition()
	rp.Partition = p.key.Partition
	rp.CurrentLeaderEpoch = p.LeaderEpoch()
	rp.FetchOffset = offset
	rp.PartitionMaxBytes = copiedAtOnce

	rt := kmsg.NewFetchRequestTopic()
	rt.TopicID = p.key.TopicID
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

// askFetch sends a Fetch and returns the answer.
func askFetch(conn Conn, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	if err := conn.Send(req); err != nil {
		return nil, err
	}
	answer, err := conn.Receive()
	if err != nil {
		return nil, err
	}

	resp, ok := answer.(*kmsg.FetchResponse)
	if !ok {
		return nil, kafkaerr.New(kerr.UnknownServerError, "answer to Fetch: %+v", answer)
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}
