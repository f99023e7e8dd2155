package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/wait"
	"varve/internal/client/kafkaops"
	"varve/metadata"
)

const (
	fetchBytes = 1 << 20
	// readTimeout outlasts the transaction of a run that was killed.
	readTimeout = transactionTimeout + 30*time.Second
	retryPause  = 200 * time.Millisecond
)

// A reader reads one partition, and follows its leader.
type reader struct {
	client *kgo.Client
	kafkaops.PartitionInfo
}

func (r *reader) key() metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: r.TopicID, Partition: r.Partition}
}

// retry repeats try until it succeeds, a broker refuses it for good, or readTimeout has passed.
func (r *reader) retry(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		code, isCode := errors.AsType[*kerr.Error](err)
		if isCode && !code.Retriable || time.Since(began) > readTimeout || !wait.Sleep(ctx, retryPause) {
			return failedAt(r.PartitionName, err)
		}
		if topics, err := kafkaops.FindTopics(ctx, kadm.NewClient(r.client), r.Topic); err == nil {
			r.Leader = topics[r.Topic].Partitions[r.Partition].Leader
		}
	}
}

// logRange returns the log start offset and the high watermark.
func (r *reader) logRange(ctx context.Context) (log kafkaops.LogRange, err error) {
	err = r.retry(ctx, func() error {
		log = kafkaops.LogRanges(ctx, kafkaops.Retrying(r.client), []kafkaops.PartitionInfo{r.PartitionInfo},
			false)[r.PartitionName]
		return log.Err
	})
	return log, err
}

// fetch reads at an offset below the high watermark. It passes over what retention has just removed.
func (r *reader) fetch(ctx context.Context, offset int64, committed bool) (f kafkaops.Fetched, err error) {
	err = r.retry(ctx, func() (err error) {
		f, err = kafkaops.Fetch(ctx, r.client.Broker(int(r.Leader)), r.PartitionInfo,
			kafkaops.FetchOptions{Offset: offset, MaxBytes: fetchBytes, Committed: committed})
		if errors.Is(err, kafkaops.ErrNoRecords) {
			return fmt.Errorf("%w, or for an open transaction", err)
		}
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if log, err := r.logRange(ctx); err == nil && log.Start > offset {
				f.Next = log.Start
				return nil
			}
		}
		return err
	})
	return f, err
}

// scan calls visit with the records of each response within a range, and with how many offsets that covers.
func (r *reader) scan(ctx context.Context, within kafkaops.LogRange, committed bool,
	visit func(records []*kgo.Record, offsets int64) (more bool, err error)) error {
	for offset := within.Start; offset < within.End; {
		f, err := r.fetch(ctx, offset, committed)
		if err != nil {
			return err
		}
		records := slices.DeleteFunc(f.Records, func(r *kgo.Record) bool { return r.Offset >= within.End })
		if more, err := visit(records, min(f.Next, within.End)-offset); err != nil || !more {
			return err
		}
		offset = f.Next
	}
	return nil
}

// A cursor finds records at ascending offsets.
type cursor struct {
	*reader
	committed bool
	last      kafkaops.Fetched
}

// at returns the record at offset, or nil if there is none.
func (c *cursor) at(ctx context.Context, offset int64) (_ *kgo.Record, err error) {
	if offset >= c.last.Next {
		c.last, err = c.fetch(ctx, offset, c.committed)
	}
	i, found := slices.BinarySearchFunc(c.last.Records, offset,
		func(r *kgo.Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	if !found {
		return nil, err
	}
	return c.last.Records[i], nil
}

func failedAt(p kafkaops.PartitionName, err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	return fmt.Errorf("partition %s: %s", p.Label(), kafkaops.Reason(err))
}
