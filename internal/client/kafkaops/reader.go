package kafkaops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/wait"
	"varve/metadata"
)

const (
	readerFetchBytes = 1 << 20
	// readTimeout outlasts the usual transaction timeout of a minute.
	readTimeout = 90 * time.Second
	retryPause  = 200 * time.Millisecond
)

// A Reader reads one partition, and follows its leader. It is not safe for concurrent use.
type Reader struct {
	Client *kgo.Client
	PartitionInfo
}

// Key names the partition by its topic's id.
func (r *Reader) Key() metadata.TopicPartition {
	return metadata.TopicPartition{TopicID: r.TopicID, Partition: r.Partition}
}

// Retry repeats try until it succeeds, a broker refuses it for good, or readTimeout has passed.
func (r *Reader) Retry(ctx context.Context, try func() error) error {
	for began := time.Now(); ; {
		err := try()
		if err == nil {
			return nil
		}
		code, isCode := errors.AsType[*kerr.Error](err)
		if isCode && !code.Retriable || time.Since(began) > readTimeout || !wait.Sleep(ctx, retryPause) {
			return FailedAt(r.PartitionName, err)
		}
		if topics, err := FindTopics(ctx, kadm.NewClient(r.Client), r.Topic); err == nil {
			r.Leader = topics[r.Topic].Partitions[r.Partition].Leader
		}
	}
}

// LogRange returns the log start offset and the end. committed is as for ListOffsets.
func (r *Reader) LogRange(ctx context.Context, committed bool) (log LogRange, err error) {
	err = r.Retry(ctx, func() error {
		log = LogRanges(ctx, Retrying(r.Client), []PartitionInfo{r.PartitionInfo}, committed)[r.PartitionName]
		return log.Err
	})
	return log, err
}

// Fetch reads at an offset below the high watermark. It passes over what retention has removed, with Bytes 0.
func (r *Reader) Fetch(ctx context.Context, offset int64, committed bool) (f Fetched, err error) {
	err = r.Retry(ctx, func() (err error) {
		f, err = Fetch(ctx, r.Client.Broker(int(r.Leader)), r.PartitionInfo,
			FetchOptions{Offset: offset, MaxBytes: readerFetchBytes, Committed: committed})
		if errors.Is(err, ErrNoRecords) {
			return fmt.Errorf("%w, or for an open transaction", err)
		}
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if log, err := r.LogRange(ctx, false); err == nil && log.Start > offset {
				f.Next = log.Start
				return nil
			}
		}
		return err
	})
	return f, err
}

// Scan calls visit with the records of each response within a range, and with how many offsets that covers.
func (r *Reader) Scan(ctx context.Context, within LogRange, committed bool,
	visit func(records []*kgo.Record, offsets int64) (more bool, err error)) error {
	for offset := within.Start; offset < within.End; {
		f, err := r.Fetch(ctx, offset, committed)
		if err != nil {
			return err
		}
		f = f.Below(within.End)
		if more, err := visit(f.Records, f.Next-offset); err != nil || !more {
			return err
		}
		offset = f.Next
	}
	return nil
}

// FailedAt says for people in which partition err has happened.
func FailedAt(p PartitionName, err error) error {
	if errors.Is(err, context.Canceled) {
		return err
	}
	return failure{fmt.Sprintf("partition %s: %s", p.Label(), Reason(err)), err}
}

// A failure matches its cause in errors.Is. It has no Unwrap, or Reason would drop its text.
type failure struct {
	text  string
	cause error
}

func (f failure) Error() string { return f.text }

func (f failure) Is(target error) bool { return errors.Is(f.cause, target) }
