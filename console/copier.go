package console

import (
	"errors"
	"fmt"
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

// A copier writes copies of records into a topic, and keeps the account. It makes the batches
// itself and sends each once, so it knows what has become of each record. A client's producer
// might send further batches behind one that has failed.
type copier struct {
	account
	visit          *visit
	target         []partition
	keepsPartition bool

	chunk     []*parcel
	bytes     int             // of the chunk
	unwritten map[int32]int64 // by partition of the source: its first record that was not written
}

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

// bytesOf returns the size of a record's key, value and headers.
func bytesOf(r *kgo.Record) int {
	bytes := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		bytes += len(h.Key) + len(h.Value)
	}
	return bytes
}

// add takes a record, and may write those before it. After an error it has not taken the record,
// and must get no further one.
func (c *copier) add(r *kgo.Record) error {
	if c.bytes+bytesOf(r) > chunkBytes || len(c.chunk) == chunkRecords {
		if err := c.flush(); err != nil {
			return err
		}
	}

	// A record shares the memory of its whole fetch, and a search may keep one record of each.
	own := &kgo.Record{Partition: r.Partition, Offset: r.Offset, Key: slices.Clone(r.Key), Value: slices.Clone(r.Value)}
	for _, h := range r.Headers {
		own.Headers = append(own.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: slices.Clone(h.Value)})
	}
	c.chunk = append(c.chunk, &parcel{Record: own})
	c.bytes += bytesOf(r) + headerBytes*len(r.Headers)
	return nil
}

// headerBytes is the memory that even an empty header takes.
const headerBytes = 40

// flush writes the records that add has taken, and enters them in the account.
func (c *copier) flush() error {
	chunk := c.chunk
	c.chunk = nil
	c.bytes = 0
	if len(chunk) == 0 {
		return nil
	}
	defer c.enter(chunk)
	if err := c.visit.require(toWrite, onTopic(c.target[0].Topic)); err != nil {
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
		writing.Go(func() error { return c.write(c.target[i], parcels) })
	}
	return writing.Wait()
}

// indexOf chooses the partition of a copy. Records without a key stay together, and so in order.
func (c *copier) indexOf(r *kgo.Record) int {
	if c.keepsPartition || r.Key == nil {
		return int(r.Partition) % len(c.target)
	}
	return indexByKey(r, len(c.target))
}

// enter adds the fates of a chunk to the account.
func (c *copier) enter(chunk []*parcel) {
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
func (c *copier) write(to partition, parcels []*parcel) error {
	failed, err := kafkaops.SendFitting(parcels, func(part []*parcel) error {
		_, err := kafkaops.Append(c.visit.ctx, c.visit.broker(to.Leader), to, batchOf(part, time.Now()))
		for _, p := range part {
			p.fate = fateAfter(err)
		}
		return err
	})
	if err != nil {
		p := problemOf(err)
		return &problem{p.status, fmt.Sprintf("Writing to partition %d has failed, from the record at offset %d of "+
			"partition %d on. %s", to.Partition, failed.Offset, failed.Partition, p.text)}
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
