package records

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/commitlog/record"
	"varve/internal/client/kafkaops"
)

const (
	// chunkBytes and chunkRecords bound what a copier holds before it writes.
	chunkBytes   = 256 << 10
	chunkRecords = 2000
	// writesAtOnce is to how many partitions a copier writes at a time.
	writesAtOnce = 8
)

// certainRefusals are the errors by which a leader says that it has not appended a batch. After any
// other error, the batch may be in the log.
var certainRefusals = []error{kerr.TopicAuthorizationFailed, kerr.MessageTooLarge, kerr.RecordListTooLarge,
	kerr.InvalidRecord, kerr.CorruptMessage, kerr.InvalidTimestamp, kerr.InvalidTopicException, kerr.NotEnoughReplicas}

// CopierConfig says where a Copier writes.
type CopierConfig struct {
	Target         []kafkaops.PartitionInfo // all partitions of a topic, by number
	KeepsPartition bool                     // false: a record's key chooses the partition of its copy
	Leaders        kafkaops.Leaders
	// Authorize returns an error if the person may no longer write to the topic. It is called before each chunk.
	Authorize func() error
}

// An Account counts what has become of the records that a Copier has sent.
type Account struct {
	Written  int64 // records that a leader has acknowledged
	Doubtful int64 // records that were sent, and neither acknowledged nor refused for certain
	Again    int64 // written records that the rest has, too
}

// A WriteError says from which record on the copies for a partition have failed.
type WriteError struct {
	Partition int32       // of the target
	From      *kgo.Record // with its partition and offset in the source
	Err       error
}

func (e *WriteError) Error() string {
	return fmt.Sprintf("writing to partition %d: %v", e.Partition, e.Err)
}

func (e *WriteError) Unwrap() error { return e.Err }

// A Copier writes copies of records into a topic, and keeps the account. It makes the batches
// itself and sends each once, so it knows what has become of each record. A client's producer
// might send further batches behind one that has failed.
//
// It is not safe for concurrent use.
type Copier struct {
	Account
	cfg CopierConfig

	chunk     []*parcel
	bytes     int             // of the chunk
	unwritten map[int32]int64 // by partition of the source: its first record that was not written
}

// NewCopier returns a Copier. The caller calls Flush after the last record.
func NewCopier(cfg CopierConfig) *Copier { return &Copier{cfg: cfg} }

// A parcel is a record on its way.
type parcel struct {
	*kgo.Record
	fate fate
}

type fate int

const (
	notWritten fate = iota
	maybeWritten
	written
)

// Size returns the size of a record's key, value and headers.
func Size(r *kgo.Record) int {
	bytes := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		bytes += len(h.Key) + len(h.Value)
	}
	return bytes
}

// Add takes a record, and may write those before it. After an error it has not taken the record,
// and must get no further one.
func (c *Copier) Add(ctx context.Context, r *kgo.Record) error {
	if c.bytes+Size(r) > chunkBytes || len(c.chunk) == chunkRecords {
		if err := c.Flush(ctx); err != nil {
			return err
		}
	}

	// A record shares the memory of its whole fetch, and a search may keep one record of each.
	own := &kgo.Record{Partition: r.Partition, Offset: r.Offset, Key: slices.Clone(r.Key), Value: slices.Clone(r.Value)}
	for _, h := range r.Headers {
		own.Headers = append(own.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)})
	}
	c.chunk = append(c.chunk, &parcel{Record: own})
	c.bytes += Size(r) + headerBytes*len(r.Headers)
	return nil
}

// headerBytes is the memory that even an empty header takes.
const headerBytes = 40

// Flush writes the records that Add has taken, and enters them in the account.
func (c *Copier) Flush(ctx context.Context) error {
	chunk := c.chunk
	c.chunk = nil
	c.bytes = 0
	if len(chunk) == 0 {
		return nil
	}
	defer c.enter(chunk)
	if err := c.cfg.Authorize(); err != nil {
		return err
	}

	byIndex := map[int][]*parcel{}
	for _, p := range chunk {
		i := c.indexOf(p.Record)
		byIndex[i] = append(byIndex[i], p)
	}
	var writing errgroup.Group
	writing.SetLimit(writesAtOnce)
	for i, parcels := range byIndex {
		writing.Go(func() error { return c.write(ctx, c.cfg.Target[i], parcels) })
	}
	return writing.Wait()
}

// Rewind moves the cursors of a scan back to the first records that it has passed, but that were not written.
func (c *Copier) Rewind(cursors []*Cursor) {
	for _, cursor := range cursors {
		if offset, found := c.unwritten[cursor.Partition]; found {
			cursor.At = min(cursor.At, offset)
		}
	}
}

// indexOf chooses the partition of a copy. Records without a key stay together, and so in order.
func (c *Copier) indexOf(r *kgo.Record) int {
	if c.cfg.KeepsPartition || r.Key == nil {
		return int(r.Partition) % len(c.cfg.Target)
	}
	return IndexByKey(r, len(c.cfg.Target))
}

// enter adds the fates of a chunk to the account.
func (c *Copier) enter(chunk []*parcel) {
	c.unwritten = map[int32]int64{}
	for _, p := range chunk {
		_, isInRest := c.unwritten[p.Partition]
		switch {
		case p.fate == written && isInRest:
			c.Again++
		case p.fate != written && !isInRest:
			c.unwritten[p.Partition] = p.Offset
		}

		switch p.fate {
		case written:
			c.Written++
		case maybeWritten:
			c.Doubtful++
		}
	}
}

// write appends records to a partition in their order, and notes their fates. It halves a batch
// that is too large for the topic, and stops at any other failure.
func (c *Copier) write(ctx context.Context, to kafkaops.PartitionInfo, parcels []*parcel) error {
	failed, err := kafkaops.SendFitting(parcels, func(part []*parcel) error {
		_, err := kafkaops.Append(ctx, c.cfg.Leaders(to.Leader), to, batchOf(part, time.Now()))
		for _, p := range part {
			p.fate = fateAfter(err)
		}
		return err
	})
	if err != nil {
		return &WriteError{Partition: to.Partition, From: failed.Record, Err: err}
	}
	return nil
}

// fateAfter returns what has become of a batch whose request has ended with err.
func fateAfter(err error) fate {
	switch {
	case err == nil:
		return written
	case slices.ContainsFunc(certainRefusals, func(refusal error) bool { return errors.Is(err, refusal) }):
		return notWritten
	}
	return maybeWritten
}

// batchOf returns a batch of copies. They are new records: with their old times, retention might
// remove them at once.
func batchOf(parcels []*parcel, now time.Time) record.Batch {
	b := record.NewBuilder()
	b.Codec = record.Snappy
	for _, p := range parcels {
		kafkaops.AddCopy(b, p.Record, now)
	}
	return b.Build()
}

// IndexByKey chooses among n partitions as Java's producer does, so a key stays in its partition.
func IndexByKey(r *kgo.Record, n int) int {
	if r.Key == nil {
		return rand.IntN(n)
	}
	return kgo.StickyKeyPartitioner(nil).ForTopic(r.Topic).Partition(r, n)
}
