package topic

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaops"
)

func (c *ConsumeOptions) newSkipper() *kafkaops.Skipper {
	search := kafkaops.Search{Times: c.Wanted.Times()}
	// A filter has the bytes of keys, and JSON has many spellings.
	if c.key != nil && (c.decoding.isOff() || !c.key.isJSON()) {
		search.Keys = c.key.stored()
		search.SchemaKeys = !c.decoding.isOff()
	}
	return kafkaops.NewSkipper(c.Index(), search)
}

// skip raises the From of parts past offsets without a match, and returns those that have moved. It stops at the end
// that a partition had when the command began, which with --read-committed is below all open transactions.
func (r *Consumer) skip(ctx context.Context, parts []*kafkaops.PartitionRange) (moved []*kafkaops.PartitionRange) {
	if r.isCatchingUp { // each skip would call for another round
		return nil
	}
	var spans []kafkaops.Span
	for _, p := range parts {
		spans = append(spans, p.Written())
	}
	err := r.skipper.Skip(ctx, spans, false, r.progress.Add)
	if err != nil && ctx.Err() == nil && r.Waits != nil && !r.toldNoIndex {
		r.progress.Clear()
		fmt.Fprintln(r.Waits, "note: reading without the brokers' index, which is slower:",
			textfmt.Printable(err.Error()))
		r.toldNoIndex = true
	}
	for i, p := range parts {
		if spans[i].First > p.From {
			r.watchSkip(p, spans[i].First)
			p.From = spans[i].First
			moved = append(moved, p)
		}
	}
	return moved
}

// seek moves the client to the From of parts. One call moves all, because each discards what the client has buffered.
func (r *Consumer) seek(parts []*kafkaops.PartitionRange) {
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for _, p := range parts {
		if p.From == p.To {
			r.finish(kafkaops.PartitionName{Topic: p.Topic, Partition: p.Partition})
			continue
		}
		if offsets[p.Topic] == nil {
			offsets[p.Topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[p.Topic][p.Partition] = kgo.EpochOffset{Epoch: -1, Offset: p.From}
	}
	r.Client.SetOffsets(offsets)
}

// dropsByTime reports whether the times of --offset leave a record out. Never in a group, which would commit it.
func (r *Consumer) dropsByTime(record *kgo.Record) bool {
	switch {
	case r.Wanted.Times().Contains(record.Timestamp):
	case r.group == "":
		if r.skipper == nil { // only now, so that the first record does not wait for the HTTP port
			r.skipper = r.newSkipper()
		}
		return true
	case !r.toldOlder && r.decoding.notes != nil:
		r.progress.Clear()
		fmt.Fprintf(r.decoding.notes, "warning: the record at offset %d of %s-%d is older than --offset: a group "+
			"reads all records from its position on\n", record.Offset, record.Topic, record.Partition)
		r.toldOlder = true
	}
	return false
}

// progressDelay is for how long no record must have been printed before a delayedWriter writes.
const progressDelay = 2 * time.Second

// A delayedWriter shows progress on a terminal that may get the records, too, as through a pipe.
type delayedWriter struct {
	out     io.Writer
	printed time.Time // when the last record was
}

func (w *delayedWriter) isOpen() bool { return time.Since(w.printed) >= progressDelay }

// Write implements io.Writer. It discards p while records are printed.
func (w *delayedWriter) Write(p []byte) (int, error) {
	if !w.isOpen() {
		return len(p), nil
	}
	return w.out.Write(p)
}

// clearProgress makes room for a record.
func (r *Consumer) clearProgress() {
	if w, isDelayed := r.Counts.(*delayedWriter); isDelayed {
		if w.isOpen() {
			r.progress.Clear()
		}
		w.printed = time.Now()
	} else if r.Printed.terminal {
		r.progress.Clear()
	}
}
