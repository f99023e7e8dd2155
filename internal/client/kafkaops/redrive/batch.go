package redrive

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
	"varve/internal/protocol"
	"varve/internal/registry/serde"
	"varve/metadata"
)

const (
	// offsetHeader has the former offset of a record that was sent back.
	offsetHeader = "varve.redrive.offset"
	// A batch ends when it has reached one of these.
	batchRecords, batchBytes = 5000, 768 << 10
)

// A source is a partition that the group reads.
type source struct {
	kafkaops.Reader
	sent   map[int64]bool // former offsets, of all runs
	counts *Partition     // nil until it has a dead letter
}

// A batch is the records that one transaction sends to a source.
type batch struct {
	*source
	log                    kafkaops.LogRange
	erasures               metadata.ErasureSummary // from before anything was read
	committed, uncommitted cursor

	records []*outgoing
	bytes   int
}

type outgoing struct {
	letter  letter
	record  kgo.Record
	refusal error // why the topic has not taken it
}

// sendBatch deals with the first of letters, which ascend by source offset, and returns the others.
func (r *Redrive) sendBatch(ctx context.Context, s *source, letters []letter) (rest []letter, err error) {
	b := &batch{source: s, committed: cursor{Reader: &s.Reader, committed: true},
		uncommitted: cursor{Reader: &s.Reader}}
	if b.erasures, err = protocol.AskErasures(ctx, r.client.Request, s.Key()); err != nil {
		return nil, kafkaops.FailedAt(s.PartitionName, err)
	}
	if b.log, err = s.LogRange(ctx, false); err != nil {
		return nil, err
	}
	for len(letters) > 0 && len(b.records) < batchRecords && b.bytes < batchBytes && !r.atLimit(len(b.records)) {
		if err := r.add(ctx, b, letters[0]); err != nil {
			return nil, err
		}
		letters = letters[1:]
	}
	if len(b.records) == 0 {
		return letters, nil
	}
	err = b.checkErasures(ctx, "keys are being erased in topic %s: repeat the command when that has ended")
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), transactionTimeout)
	defer cancel()
	if err := r.journal.send(ctx, b); err != nil {
		return nil, err
	}
	for _, out := range b.records {
		if out.refusal != nil {
			r.skip(out.letter.Record, Refused, kafkaops.FailedAt(s.PartitionName, out.refusal).Error())
			continue
		}
		r.Result.Sent++
		s.counts.Sent++
	}
	return letters, b.checkErasures(ctx, "an erasure began in topic %s while records were sent there: "+
		"repeat that erasure when it has ended, and then this command")
}

// checkErasures fails with a message about the topic if an erasure may remove what b has read.
func (b *batch) checkErasures(ctx context.Context, format string) error {
	now, err := protocol.AskErasures(ctx, b.Client.Request, b.Key())
	if err != nil {
		return kafkaops.FailedAt(b.PartitionName, err)
	}
	if now.Running || now != b.erasures {
		return fmt.Errorf(format, b.Topic)
	}
	return nil
}

// add adds the record of l to b, or counts why not. The original goes before the copy: it has the record's headers,
// and proves that the record is neither forged nor erased.
func (r *Redrive) add(ctx context.Context, b *batch, l letter) error {
	skip := func(outcome Outcome, why string) error {
		r.skip(l.Record, outcome, fmt.Sprintf("offset %d of %s %s", l.sourceOffset, b.Label(), why))
		return nil
	}
	expired := l.sourceOffset < b.log.Start
	switch {
	case b.sent[l.sourceOffset]:
		r.Result.AlreadySent++
		b.counts.AlreadySent++
		return nil
	case l.sourceOffset >= b.log.End:
		return skip(Invalid, "is beyond the end")
	case expired && l.Value == nil:
		return skip(Gone, "has expired, and the dead letter has no copy of its value")
	case expired && l.sourceOffset < b.erasures.End && !r.options.CopiesErased:
		return skip(MaybeErased, "may have been erased: erase the same keys in "+r.Result.From+
			", then add --copies-erased")
	case expired:
		b.append(l, &kgo.Record{Key: l.Key, Value: l.Value, Headers: serde.SchemaHeaders(l.Record)})
		return nil
	}

	original, err := b.original(ctx, l.sourceOffset)
	switch hasCopy := l.Key != nil || l.Value != nil; {
	case err != nil:
		return err
	case original == nil:
		return skip(Gone, "was compacted, erased or aborted")
	case hasCopy && (!bytes.Equal(l.Key, original.Key) || !bytes.Equal(l.Value, original.Value)):
		return skip(Invalid, "differs from the dead letter's copy")
	}
	b.append(l, original)
	return nil
}

// original returns the record at offset, or nil. An aborted one counts only if a redrive has written it.
func (b *batch) original(ctx context.Context, offset int64) (*kgo.Record, error) {
	found, err := b.committed.at(ctx, offset)
	if found == nil && err == nil {
		if found, err = b.uncommitted.at(ctx, offset); found != nil && formerOffset(found) < 0 {
			found = nil
		}
	}
	return found, err
}

// append adds a clone of content, which would keep its whole response in memory.
func (b *batch) append(l letter, content *kgo.Record) {
	out := kgo.Record{Topic: b.Topic, Partition: b.Partition, Key: bytes.Clone(content.Key),
		Value: bytes.Clone(content.Value)}
	b.bytes += len(out.Key) + len(out.Value)
	for _, h := range content.Headers {
		if h.Key != offsetHeader {
			out.Headers = append(out.Headers, kgo.RecordHeader{Key: h.Key, Value: bytes.Clone(h.Value)})
			b.bytes += len(h.Key) + len(h.Value)
		}
	}
	out.Headers = append(out.Headers,
		kgo.RecordHeader{Key: offsetHeader, Value: strconv.AppendInt(nil, l.sourceOffset, 10)})
	b.records = append(b.records, &outgoing{letter: l, record: out})
	b.sent[l.sourceOffset] = true
}

// offsets returns the former offsets of the records that were not refused.
func (b *batch) offsets() (all []int64) {
	for _, out := range b.records {
		if out.refusal == nil {
			all = append(all, out.letter.sourceOffset)
		}
	}
	return all
}

// formerOffset returns the value of r's offsetHeader, or -1.
func formerOffset(r *kgo.Record) int64 {
	if i := slices.IndexFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == offsetHeader }); i >= 0 {
		if offset, err := strconv.ParseInt(string(r.Headers[i].Value), 10, 64); err == nil {
			return offset
		}
	}
	return -1
}
