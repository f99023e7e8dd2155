package topic

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
	"varve/internal/client/kafkaops/topiccopy"
)

const (
	// maxUnacknowledged and maxBuffered are how many records, and bytes of them, may wait for an
	// answer.
	maxUnacknowledged = 50_000
	maxBuffered       = 64 << 20
	// lastTime is how long records may still be written after Ctrl-C, or after --delivery-timeout.
	lastTime = 3 * time.Second
)

// A recordWriter writes the records of varve topic produce.
type recordWriter struct {
	*produceOptions
	client  *kgo.Client
	topics  *producedTopics
	headers []kgo.RecordHeader
	tell    func(*kgo.Record) error // is called for each record that is written

	// large sends the records that fit into no batch of client. The broker judges them, after compression.
	large   *kgo.Client
	fail    context.CancelCauseFunc
	pending chan chan struct{}
	telling atomic.Bool
	sent    int

	mu      sync.Mutex // guards the rest
	written int
	refused *refusal // the first in the input
}

// A refusal says why a record was not written.
type refusal struct {
	before int // records of the input
	place  place
	reason string
}

// writeAll writes the records of the input, and returns the first failure. After one, and after the end of ctx, it
// reads no more of the input, and still writes what it has read.
func (w *recordWriter) writeAll(ctx context.Context, in recordReader) (err error) {
	w.large, err = kgo.NewClient(append(w.client.Opts(), kgo.ProducerBatchMaxBytes(maxRequestBytes),
		kgo.MaxBufferedBytes(maxRequestBytes))...)
	if err != nil {
		return err
	}
	defer w.large.Close()

	failure, fail := context.WithCancelCause(context.WithoutCancel(ctx))
	defer fail(nil)
	w.fail = fail
	reading, stopReading := context.WithCancel(failure)
	defer stopReading()

	// A client that is closed fails the records that have no response.
	endSoon := func() {
		time.AfterFunc(lastTime, w.client.Close)
		time.AfterFunc(lastTime, w.large.Close)
	}
	defer context.AfterFunc(ctx, func() {
		stopReading()
		endSoon()
	})()

	w.pending = make(chan chan struct{}, maxUnacknowledged)
	var responses sync.WaitGroup
	responses.Go(func() {
		awaitResponses(w.pending, w.timeout, func() {
			if !w.telling.Load() { // the reader of the output may be slow
				fail(fmt.Errorf("the brokers have not taken a record within %s", w.timeout))
				endSoon()
			}
		})
	})

	for record := range readRecords(reading, in, fail) {
		w.write(reading, record)
		if failure.Err() != nil {
			break
		}
	}
	if reading.Err() != nil {
		err = ErrInterrupted
	}
	close(w.pending)
	responses.Wait()

	if failure.Err() != nil {
		err = context.Cause(failure)
	}
	return w.outcome(err)
}

// write hands a record to a client, unless it is evidently wrong.
func (w *recordWriter) write(ctx context.Context, r placedRecord) {
	w.complete(r.Record, w.headers)
	if r.Topic == "" {
		r.Topic = w.topic
	}
	before := w.sent
	w.sent++

	topic := w.topics.find(ctx, r.Topic)
	if w.namesPartitions() && topic.lacks(r.Partition) { // it may have been added
		topic = w.topics.recount(ctx, r.Topic)
	}
	if reason := w.whyWrong(r.Record, topic); reason != "" {
		w.refuse(refusal{before, r.place, reason})
		return
	}

	// Nothing is sent beside a record that may be refused alone, which would leave a hole.
	client, size := w.client, topiccopy.BatchBytes(r.Record)
	mayBeTooLarge := size > int(w.topics.batchLimit(r.Topic))
	if mayBeTooLarge && w.maxBytes == 0 && w.acks != 0 {
		if err := w.client.Flush(ctx); err != nil || ctx.Err() != nil {
			return
		}
		client = w.large
	}

	responded := make(chan struct{})
	w.pending <- responded
	client.Produce(context.Background(), r.Record, func(_ *kgo.Record, err error) {
		defer close(responded)
		switch {
		case err == nil:
			w.acknowledge(r.Record)
		case errors.Is(err, kgo.ErrClientClosed):
			w.fail(ErrInterrupted)
		default:
			w.refuse(refusal{before, r.place, w.explain(err, size, topic)})
		}
	})
	if mayBeTooLarge {
		<-responded
	}
}

// whyWrong returns why a record must not be sent, or "". Its batch would take other records with it.
func (w *recordWriter) whyWrong(r *kgo.Record, topic producedTopic) string {
	switch {
	case isInSeconds(r.Timestamp):
		return fmt.Sprintf("timestamp %d is in 1970, and so seems to be in seconds: give milliseconds, or keep it "+
			"with varve topic copy --from-file", r.Timestamp.UnixMilli())
	case w.namesPartitions() && topic.lacks(r.Partition):
		return fmt.Sprintf("topic %s has no partition %d, since its last one is %d: add partitions, or let the key "+
			"choose one", r.Topic, r.Partition, topic.partitions-1)
	case topic.isCompacted && r.Key == nil && w.acks != 0:
		return "INVALID_RECORD: a compacted topic needs keys"
	}
	return ""
}

// explain says why the client or a broker has refused a record of that size.
func (w *recordWriter) explain(err error, size int, topic producedTopic) string {
	isTooLarge := errors.Is(err, kerr.MessageTooLarge)
	switch {
	case isTooLarge && w.maxBytes > 0 && size > int(w.maxBytes):
		return fmt.Sprintf("MESSAGE_TOO_LARGE: the record needs about %d bytes: raise --max-message-bytes", size)
	case isTooLarge && topic.maxBytes > 0 && size > int(topic.maxBytes):
		return fmt.Sprintf("MESSAGE_TOO_LARGE: the record needs about %d bytes: raise the topic's max.message.bytes, "+
			"which is %d", size, topic.maxBytes)
	case isTooLarge:
		return "MESSAGE_TOO_LARGE: the record, or its batch, is larger than the topic's max.message.bytes: raise " +
			"that, or give it as --max-message-bytes"
	case errors.Is(err, kerr.InvalidRecord): // the client drops the broker's reason
		return "INVALID_RECORD: a compacted topic needs keys, and one with schema validation needs a schema of its " +
			"subject, as with --schema-id topic: varve topic describe shows its settings"
	case strings.Contains(err.Error(), "invalid record partitioning choice"): // the client exports no such error
		return "the topic does not have the record's partition: add partitions, or let the key choose one"
	}
	return strings.TrimSuffix(kafkaops.Reason(err), ".")
}

func (w *recordWriter) acknowledge(r *kgo.Record) {
	w.mu.Lock()
	w.written++
	w.mu.Unlock()

	w.telling.Store(true)
	err := w.tell(r)
	w.telling.Store(false)
	if err != nil {
		w.fail(err)
	}
}

func (w *recordWriter) refuse(r refusal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.refused == nil || r.before < w.refused.before {
		w.refused = &r
	}
	w.fail(errors.New(r.reason))
}

// outcome adds to a failure where it was, and how much is written.
func (w *recordWriter) outcome(err error) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	written := fmt.Sprintf("%d records were written", w.written)
	if w.written == 1 {
		written = "1 record was written"
	}

	switch {
	case err == nil:
		return nil
	case w.refused == nil && w.written < w.sent:
		return fmt.Errorf("%w. %s, and up to %d more may be", err, written, w.sent-w.written)
	case w.refused == nil:
		return fmt.Errorf("%w. %s", err, written)
	case w.written > w.refused.before: // to other partitions
		written += fmt.Sprintf(", %d of them from later in the input", w.written-w.refused.before)
	}
	return fmt.Errorf("%s. Stopped at %s: %s", w.refused.reason, w.refused.place, written)
}

// awaitResponses waits for the responses to all records, in the order in which these were read. It
// calls late each time that it has waited for one as long as timeout. So the time that a record
// waits behind others does not count. A timeout of 0 is none.
func awaitResponses(pending <-chan chan struct{}, timeout time.Duration, late func()) {
	for responded := range pending {
		for isWaiting := true; isWaiting; {
			var end <-chan time.Time
			if timeout > 0 {
				end = time.After(timeout)
			}
			select {
			case <-responded:
				isWaiting = false
			case <-end:
				late()
			}
		}
	}
}
