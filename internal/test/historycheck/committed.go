package historycheck

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Committed is a record that a reader of committed records has seen.
type Committed struct {
	Offset int64
	From   int64 // the offset of which it is a copy, -1 if it is none
	Message
}

// AwaitStable waits until each partition of the topics can be read up to its end by readers of
// committed records. Nobody may write meanwhile. The error says which partitions have a transaction
// that hangs.
func AwaitStable(ctx context.Context, addr string, topics ...string) error {
	cl, err := newFollower(addr)
	if err != nil {
		return err
	}
	defer cl.Close()

	for {
		hanging, err := unstable(ctx, cl, topics)
		if err == nil && len(hanging) == 0 {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond): // between two looks
		case <-ctx.Done():
			return fmt.Errorf("transactions hang in %v: %w", hanging, err)
		}
	}
}

// unstable lists the partitions whose last stable offset is below their end.
func unstable(ctx context.Context, cl *kgo.Client, topics []string) (hanging []string, err error) {
	admin := kadm.NewClient(cl)
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, err
	}

	// ListCommittedOffsets returns the last stable offsets. Readers of committed records
	// get no further.
	stable, err := admin.ListCommittedOffsets(ctx, topics...)
	if err == nil {
		err = stable.Error()
	}
	if err != nil {
		return nil, err
	}

	ends.Each(func(end kadm.ListedOffset) {
		if o, _ := stable.Lookup(end.Topic, end.Partition); o.Offset < end.Offset {
			hanging = append(hanging, fmt.Sprintf("%s-%d: stable up to %d of %d", end.Topic, end.Partition, o.Offset,
				end.Offset))
		}
	})
	return hanging, nil
}

// ReadCommitted reads a topic as a reader of committed records does, from the start to the end that
// it has when the call begins, and returns the records of each partition.
func ReadCommitted(ctx context.Context, addr, topic string) (map[int32][]Committed, error) {
	// The last record of a partition may be a transaction's marker. Without markers the
	// client would wait for it for ever.
	cl, err := newFollower(addr, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.KeepControlRecords())
	if err != nil {
		return nil, err
	}
	defer cl.Close()

	left, err := endOffsets(ctx, cl, topic)
	if err != nil {
		return nil, err
	}
	// An empty partition has no record that could end its reading.
	maps.DeleteFunc(left, func(_ int32, end int64) bool { return end <= 0 })

	seen := map[int32][]Committed{}
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s: reading stopped with %v to go: %w", topic, left, ctx.Err())
		}
		var wrong error
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				c, err := committedRecord(r)
				if err != nil {
					wrong = err
				}
				seen[r.Partition] = append(seen[r.Partition], c)
			}

			if end, ok := left[r.Partition]; ok && r.Offset >= end-1 {
				delete(left, r.Partition)
			}
		})
		if wrong != nil {
			return nil, wrong
		}
	}
	return seen, nil
}

// committedRecord takes a record apart. The key of a copy is the offset that it was at.
func committedRecord(r *kgo.Record) (Committed, error) {
	m, err := Decode(r.Value)
	if err != nil {
		return Committed{}, fmt.Errorf("%s-%d, offset %d: %w", r.Topic, r.Partition, r.Offset, err)
	}

	c := Committed{Offset: r.Offset, From: -1, Message: m}
	if len(r.Key) > 0 {
		c.From, err = strconv.ParseInt(string(r.Key), 10, 64)
	}
	return c, err
}
