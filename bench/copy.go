package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testwait"
)

const (
	copiers   = 4
	copyBatch = 100     // records of a transaction
	copySize  = 400_000 // records that are there to be copied
)

// copyExactlyOnce measures copiers of one group: each reads up to 100 records, writes them to
// another topic, and commits their offsets in the same transaction.
func copyExactlyOnce(r *run) (figures, error) {
	for _, topic := range []string{"from", "to"} {
		if err := createTopic(r.addr, topic, copiers, r.system.topic); err != nil {
			return nil, err
		}
	}
	if err := saturate(alone(r.addr, copiers), "from", 1, 5, newBatch(copyBatch), copySize*recordSize); err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(context.Background())
	var copied atomic.Int64
	var all sync.WaitGroup
	failed := make([]error, copiers)
	for i := range copiers {
		all.Go(func() { failed[i] = copyRecords(ctx, r.addr, fmt.Sprint("copier-", i), &copied) })
	}

	// The group is balanced, and clients and brokers are warm, when the first part is copied.
	if !testwait.Poll(time.Minute, 10*time.Millisecond, func() bool { return copied.Load() >= copySize/100 }) {
		stop()
		all.Wait()
		return nil, errors.Join(append(failed, errors.New("copying has not begun"))...)
	}

	before := copied.Load()
	s := begin(family(r.pid)...)
	time.Sleep(r.length)
	n := float64(copied.Load() - before)
	wall, cpu := s.end()
	stop()
	all.Wait()

	// Copiers that ran out of records were idle for a part of the time, and the rate would be too
	// low.
	if copied.Load() >= copySize {
		return nil, fmt.Errorf("all %d records were copied within %v: there must be more", copySize, r.length)
	}
	return figures{"records/s": n / wall, "records per CPU-s": n / cpu}, errors.Join(failed...)
}

// copyRecords copies until ctx ends, and counts the records whose transaction is committed.
func copyRecords(ctx context.Context, addr, id string, copied *atomic.Int64) error {
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(addr), kgo.TransactionalID(id),
		kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("from"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer session.Close()

	for {
		fetches := session.PollRecords(ctx, copyBatch)
		if ctx.Err() != nil {
			return nil
		}
		if err := session.Begin(); err != nil {
			return err
		}
		n := 0
		fetches.EachRecord(func(r *kgo.Record) {
			session.Produce(context.Background(), &kgo.Record{Topic: "to", Value: r.Value}, nil)
			n++
		})
		committed, err := session.End(context.Background(), kgo.TryCommit)
		if err != nil {
			return err
		}
		if committed {
			copied.Add(int64(n))
		}
	}
}
