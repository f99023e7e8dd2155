package historycheck

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// CopiersConfig describes a group that copies a topic.
type CopiersConfig struct {
	Addr     string // of any brokers of the cluster: host:port, comma-separated
	From, To string // topics with as many partitions
	Group    string
	Copiers  int
	Batch    int           // records of one transaction at most; 0: what one poll gives
	Life     time.Duration // after which another copier takes the place of one; 0: never
	// Logf is told what went wrong with a transaction.
	Logf func(format string, args ...any)
}

// Copiers are members of a group that read committed records, write each to the same partition of
// another topic, and commit their offsets in the same transactions. They go on through any fault.
type Copiers struct {
	history *History
	cfg     CopiersConfig
	commits atomic.Int64 // committed transactions
	copied  atomic.Int64 // records in them
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// StartCopiers starts the group. It runs until Stop.
func StartCopiers(h *History, cfg CopiersConfig) *Copiers {
	ctx, cancel := context.WithCancel(context.Background())
	c := &Copiers{history: h, cfg: cfg, cancel: cancel}
	for i := range cfg.Copiers {
		c.running.Go(func() {
			for ctx.Err() == nil {
				c.live(ctx, fmt.Sprintf("%s-%d", cfg.Group, i))
			}
		})
	}
	return c
}

// Commits returns how many transactions were committed.
func (c *Copiers) Commits() int64 { return c.commits.Load() }

// Copied returns nil if n records or more were copied.
func (c *Copiers) Copied(n int64) error {
	if done := c.copied.Load(); done < n {
		return fmt.Errorf("%d records of %d were copied", done, n)
	}
	return nil
}

// live is the life of one copier: until something goes wrong, or its time is over. It leaves
// what it has read and not copied to the others.
func (c *Copiers) live(ctx context.Context, id string) {
	if c.cfg.Life > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.cfg.Life)
		defer cancel()
	}

	session, err := kgo.NewGroupTransactSession(followers(c.cfg.Addr, kgo.TransactionalID(id),
		kgo.ConsumerGroup(c.cfg.Group), kgo.ConsumeTopics(c.cfg.From), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.SessionTimeout(6*time.Second), kgo.RequestTimeoutOverhead(coordinatorPatience))...)
	if err != nil {
		panic(err) // the options are at fault
	}
	defer session.Close()

	// The offsets of a predecessor's transaction hold up the group until somebody ends it.
	if _, _, err := session.Client().ProducerID(ctx); err != nil {
		c.cfg.Logf("%s: take over: %v", id, err)
		return
	}

	for ctx.Err() == nil {
		if err := c.copyMore(ctx, session); err != nil {
			c.cfg.Logf("%s: %v", id, err)
			return
		}
	}
}

// copyMore copies what one poll gives. With an error the copier has to be replaced.
func (c *Copiers) copyMore(ctx context.Context, session *kgo.GroupTransactSession) error {
	fetches := session.PollRecords(ctx, c.cfg.Batch)
	if fetches.NumRecords() == 0 || ctx.Err() != nil {
		return nil
	}
	// A copier whose time is over ends its transaction all the same.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transactionPatience)
	defer cancel()

	if err := session.Begin(); err != nil {
		return fmt.Errorf("begin: %w", err)
	}

	failed := kgo.AbortingFirstErrPromise(session.Client())
	fetches.EachRecord(func(r *kgo.Record) {
		// The key is the record's offset in the source. It shows judgeCopy which records
		// were lost or copied twice.
		session.Produce(ctx, &kgo.Record{Topic: c.cfg.To, Partition: r.Partition,
			Key: strconv.AppendInt(nil, r.Offset, 10), Value: r.Value}, failed.Promise())
	})

	done, err := session.End(ctx, failed.Err() == nil)
	if err != nil {
		return fmt.Errorf("end: %w", err)
	}

	if done {
		c.commits.Add(1)
		c.copied.Add(int64(fetches.NumRecords()))
	}
	return nil
}

// Stop ends the group, each member when its transaction has ended.
func (c *Copiers) Stop() {
	c.cancel()
	c.running.Wait()
}

// Finish waits until all that is committed in the source has been copied, and stops the group.
// Nobody may write to the source meanwhile.
func (c *Copiers) Finish(ctx context.Context) error {
	defer c.Stop()

	source, err := ReadCommitted(ctx, c.cfg.Addr, c.cfg.From)
	if err != nil {
		return err
	}

	cl, err := newFollower(c.cfg.Addr)
	if err != nil {
		return err
	}
	defer cl.Close()

	for {
		done, err := c.offsets(ctx, cl)
		left := map[int32]int64{}
		// A group commits the offset that it reads next. So it has copied a record when
		// its offset is above that of the record.
		for p, records := range source {
			if n := len(records); n > 0 && done[p] <= records[n-1].Offset {
				left[p] = records[n-1].Offset + 1 - done[p]
			}
		}

		if err == nil && len(left) == 0 {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond): // between two looks
		case <-ctx.Done():
			return fmt.Errorf("group %s has not copied all: offsets left by partition %v: %w", c.cfg.Group, left, err)
		}
	}
}

// offsets returns what the group has committed of each partition.
func (c *Copiers) offsets(ctx context.Context, cl *kgo.Client) (map[int32]int64, error) {
	fetched, err := kadm.NewClient(cl).FetchOffsets(ctx, c.cfg.Group)
	if err == nil {
		err = fetched.Error()
	}
	done := map[int32]int64{}
	fetched.Each(func(o kadm.OffsetResponse) { done[o.Partition] = o.At })
	return done, err
}

// Check reads source and copy, and holds them, and the group's offsets, against each other. Call it
// after Finish.
func (c *Copiers) Check(ctx context.Context) error {
	source, err := ReadCommitted(ctx, c.cfg.Addr, c.cfg.From)
	if err != nil {
		return err
	}
	copied, err := ReadCommitted(ctx, c.cfg.Addr, c.cfg.To)
	if err != nil {
		return err
	}

	cl, err := newFollower(c.cfg.Addr)
	if err != nil {
		return err
	}
	defer cl.Close()

	done, err := c.offsets(ctx, cl)
	if err != nil {
		return fmt.Errorf("offsets of group %s: %w", c.cfg.Group, err)
	}

	for p := range source {
		judgeCopy(c.history, p, source[p], copied[p], done[p])
	}
	return nil
}
