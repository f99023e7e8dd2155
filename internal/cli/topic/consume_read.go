package topic

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/parallel"
	"varve/internal/cli/output"
	"varve/internal/client/kafkaops"
)

// idleTimeout is how long a reading waits for records before it looks whether there are any.
const idleTimeout = 300 * time.Millisecond

// A Consumer prints the records that a client gets.
type Consumer struct {
	*ConsumeOptions
	Client *kgo.Client
	left   int // how many records may still be printed; counts only if num is not 0
	// parts are the ranges that are not read to their end; nil for a group. The from of each is
	// behind the last record that was printed.
	parts map[kafkaops.PartitionName]*kafkaops.PartitionRange
	found <-chan kadm.TopicDetails // topics that may have more partitions to read; nil: nobody looks
	// unmarked are the records that a group has read, and that may still be in the printer.
	unmarked []*kgo.Record
	told     bool // that the command waits
	progress *output.Progress
	decoder  *recordDecoder

	skipper                *kafkaops.Skipper // nil: nothing is skipped, as in a group
	toldNoIndex, toldOlder bool

	// watched has the partitions whose state is being read; nil: the range stands for no state.
	watched      map[kafkaops.PartitionName]*watchedPart
	isCatchingUp bool
}

// Begin notes the ranges that have records, and returns where the client begins in each.
func (r *Consumer) Begin(parts []kafkaops.PartitionRange) map[string]map[int32]kgo.Offset {
	r.parts = map[kafkaops.PartitionName]*kafkaops.PartitionRange{}
	starts := map[string]map[int32]kgo.Offset{}
	for _, p := range parts {
		if p.From == p.To {
			continue
		}
		r.parts[kafkaops.PartitionName{Topic: p.Topic, Partition: p.Partition}] = &p
		if starts[p.Topic] == nil {
			starts[p.Topic] = map[int32]kgo.Offset{}
		}

		// The range may begin at an offset that is not written yet. A broker refuses to read there.
		starts[p.Topic][p.Partition] = kgo.NewOffset().At(min(p.From, p.End))
	}
	return starts
}

// add begins to read the partitions that are new.
func (r *Consumer) add(topics kadm.TopicDetails) {
	starts := map[string]map[int32]kgo.Offset{}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		name := kafkaops.PartitionName{Topic: p.Topic, Partition: p.Partition}
		if r.parts[name] != nil {
			return
		}
		r.parts[name] = &kafkaops.PartitionRange{Topic: p.Topic, Partition: p.Partition, To: kafkaops.Endless}
		if starts[p.Topic] == nil {
			starts[p.Topic] = map[int32]kgo.Offset{}
		}
		starts[p.Topic][p.Partition] = kgo.NewOffset().AtStart()
	})
	r.Client.AddConsumePartitions(starts)
}

// isDone returns true if all ranges are read, or as many records as were asked for.
func (r *Consumer) isDone() bool {
	return r.parts != nil && len(r.parts) == 0 || r.Num > 0 && r.left == 0
}

// Run prints records until it is done, or ctx ends. The latter is an error if the range has an end,
// or a number of records was asked for.
func (r *Consumer) Run(ctx context.Context) error {
	r.decoder = newRecordDecoder(r.ConsumeOptions, r.Client)
	defer r.decoder.registry.Close()
	defer r.warnOfUnreadable()
	for !r.isDone() {
		if ctx.Err() != nil {
			if r.Num > 0 || r.Wanted.To.Anchor != kafkaops.Nowhere {
				return errors.New("interrupted, not all records are printed")
			}
			return nil
		}
		select {
		case topics := <-r.found:
			r.add(topics)
		default:
		}

		// A poll waits only for a moment. Without records, the loop has to find out whether more
		// can come.
		waiting, cancel := context.WithTimeout(ctx, idleTimeout)
		fetched := r.Client.PollRecords(waiting, r.maxPolled())
		isIdle := waiting.Err() != nil
		cancel()

		for _, e := range fetched.Errors() {
			if !isTransient(e.Err) {
				return errors.New(kafkaops.Reason(e.Err))
			}
		}
		if err := r.printAll(ctx, fetched.Records()); err != nil {
			_ = r.Printed.flush() // err is what went wrong first
			return err
		}
		if err := r.Printed.flush(); err != nil {
			return err
		}
		r.progress.Add(fetched.NumRecords())

		// A group commits only records that have left the printer, so none is lost with its buffer.
		r.Client.MarkCommitRecords(r.unmarked...)
		for _, record := range r.unmarked {
			record.Ack(ackTypes[r.ack]) // only in a share group
		}
		r.unmarked = nil

		if r.skipper != nil && !r.isDone() {
			r.seek(r.skip(ctx, slices.Collect(maps.Values(r.parts))))
		}

		// After a poll that waited in vain, an endless reading goes on. One with an end may have
		// reached it.
		switch {
		case !isIdle || fetched.NumRecords() > 0:
		case r.Wanted.To.Anchor == kafkaops.Nowhere:
			r.sayWaiting()
		default:
			if err := r.finishEmpty(ctx); err != nil && ctx.Err() == nil {
				return err
			}
		}
	}
	return nil
}

// maxPolled returns how many records a poll may bring; 0: any number. Of records that are filtered,
// only some are printed.
func (r *Consumer) maxPolled() int {
	if r.filters() || r.filtersByTime() {
		return 0
	}
	return r.left
}

// isTransient returns true for an error after which the client goes on by itself: the end of a poll
// without records, and a group whose coordinator or membership has to be found again.
func isTransient(err error) bool {
	var lost *kgo.ErrGroupSession
	if !errors.As(err, &lost) {
		return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
	}

	var code *kerr.Error
	if !errors.As(lost.Err, &code) {
		return true // a connection that broke
	}
	rejoins := []*kerr.Error{kerr.RebalanceInProgress, kerr.IllegalGeneration, kerr.UnknownMemberID,
		kerr.FencedMemberEpoch, kerr.StaleMemberEpoch}
	return code.Retriable || slices.Contains(rejoins, code)
}

// A rendered is a verdict with the text to print.
type rendered struct {
	verdict
	text []byte // of recordPrinter.render
}

// forLayout is the result for each record that a layout just prints. Sharing it saves an allocation.
var forLayout = &rendered{verdict: verdict{wanted: true}}

// printAll decodes, filters and renders the records of a poll on all cores, and prints them in order.
func (r *Consumer) printAll(ctx context.Context, records []*kgo.Record) error {
	ranges := map[kafkaops.PartitionName]kafkaops.PartitionRange{} // a copy, because printing changes r.parts
	for name, p := range r.parts {
		ranges[name] = *p
	}
	isRanged, times := r.parts != nil, r.Wanted.Times()

	render := func(ctx context.Context, record *kgo.Record) (*rendered, int) {
		if isRanged {
			p, isRead := ranges[partitionOf(record)]
			if !isRead || isOutside(record, &p) || record.Attrs.IsControl() {
				return nil, 0
			}
		}
		if r.group == "" && !times.Contains(record.Timestamp) {
			return nil, 0
		}
		return r.render(ctx, record)
	}
	size := func(record *kgo.Record) int { return len(record.Key) + len(record.Value) }
	keys := r.storedKeys(records)
	for record, result := range parallel.Map(ctx, records, size, render) {
		if keys != nil {
			r.watch(record, keys[0], result != nil && result.wanted)
			keys = keys[1:]
		}
		if err := r.printInRange(record, result); err != nil || r.isDone() {
			return err
		}
	}
	return nil
}

// render is a parallel.Work. It returns nil for a record that is left out silently.
func (r *Consumer) render(ctx context.Context, record *kgo.Record) (result *rendered, heldBytes int) {
	v := r.decoder.examine(ctx, record)
	heldBytes = len(record.Key) + len(record.Value) // may have been replaced by JSON
	switch {
	case v.isSilent() && !v.wanted:
		return nil, 0
	case v.isSilent() && r.Printed.layout != nil:
		return forLayout, heldBytes
	}

	result = &rendered{verdict: v}
	if v.wanted {
		result.text, result.err = r.Printed.render(v.record)
	}
	return result, heldBytes + len(result.text) + len(v.record.DecodedKey.JSON) + len(v.record.DecodedValue.JSON)
}

func partitionOf(record *kgo.Record) kafkaops.PartitionName {
	return kafkaops.PartitionName{Topic: record.Topic, Partition: record.Partition}
}

func isOutside(record *kgo.Record, p *kafkaops.PartitionRange) bool {
	return record.Offset < p.From || p.To != kafkaops.Endless && record.Offset >= p.To
}

// printInRange prints a record if it is in the range of its partition, and finishes the range at
// its end. A group has no ranges: it prints every record.
func (r *Consumer) printInRange(record *kgo.Record, result *rendered) error {
	name := partitionOf(record)
	p := r.parts[name]

	// Outside a group, a partition without a part is finished. A record behind the range finishes
	// it, too: the last offsets of a range may have no record.
	if r.parts != nil && p == nil {
		return nil
	}
	if p != nil && isOutside(record, p) {
		if record.Offset >= p.From {
			r.finish(name)
		}
		return nil
	}

	if err := r.printIfWanted(record, result); err != nil {
		return err
	}
	if p == nil {
		r.unmarked = append(r.unmarked, record)
		return nil
	}
	p.From = record.Offset + 1
	if p.From == p.To {
		r.finish(name)
	}
	return nil
}

// printIfWanted prints and counts a record, unless its time, --key or --where leaves it out.
func (r *Consumer) printIfWanted(record *kgo.Record, result *rendered) error {
	if record.Attrs.IsControl() || r.dropsByTime(record) || result == nil {
		return nil
	}
	r.decoder.report(&result.verdict)
	if !result.wanted || result.err != nil {
		return result.err
	}
	r.clearProgress()
	if r.Num > 0 {
		r.left--
	}
	return r.Printed.write(record, result.text)
}

func (r *Consumer) warnOfUnreadable() {
	if r.decoder.unreadable > 0 {
		r.progress.Clear()
		r.decoder.warnOfUnreadable()
	}
}

// finish notes that a range is read to its end.
func (r *Consumer) finish(name kafkaops.PartitionName) {
	delete(r.parts, name)
	r.Client.PauseFetchPartitions(map[string][]int32{name.Topic: {name.Partition}})
}

// sayWaiting tells a person, once, that the command waits.
func (r *Consumer) sayWaiting() {
	if r.Waits != nil && !r.told {
		r.progress.Clear()
		fmt.Fprintln(r.Waits, "waiting for new records, Ctrl-C to stop")
		r.told = true
	}
}

// finishEmpty finishes ranges without a further record, up to the first one that has more. A range
// may end with offsets that have no record: those of markers of transactions, of aborted records,
// and of records that compaction has removed.
func (r *Consumer) finishEmpty(ctx context.Context) error {
	var topics []string
	for name := range r.parts {
		topics = append(topics, name.Topic)
	}
	details, err := kadm.NewClient(r.Client).ListTopicsWithInternal(ctx, topics...)
	if err != nil {
		return err
	}
	for name, p := range r.parts {
		place := details[name.Topic]
		if place.Err != nil {
			return fmt.Errorf("topic %s: %s", name.Topic, kafkaops.Reason(place.Err))
		}
		info := kafkaops.PartitionInfo{PartitionName: name, TopicID: [16]byte(place.ID),
			Leader: place.Partitions[name.Partition].Leader}
		if r.skipEmpty(ctx, p, info) {
			return nil // the client is about to get the record
		}
		r.finish(name)
	}
	return nil
}

// skipEmpty moves the beginning of a range over offsets that have no record. It returns false if
// the range ends there. While a broker does not answer, there may be more.
func (r *Consumer) skipEmpty(ctx context.Context, p *kafkaops.PartitionRange, info kafkaops.PartitionInfo) (more bool) {
	for p.From < p.To {
		got, err := kafkaops.Fetch(ctx, r.Client.Broker(int(info.Leader)), info,
			kafkaops.FetchOptions{Offset: p.From, MaxBytes: maxFetchBytes, Committed: r.committed})
		if errors.Is(err, kerr.OffsetOutOfRange) { // the records may have been removed meanwhile
			got.Next = kafkaops.ListOffsets(ctx, kafkaops.Retrying(r.Client), []kafkaops.PartitionInfo{info},
				kafkaops.Earliest, false).At(info.PartitionName)
		}
		if len(got.Records) > 0 {
			return got.Records[0].Offset < p.To
		}
		if got.Next <= p.From {
			return true // the client itself goes on trying, and says what is wrong
		}
		p.From = got.Next
	}
	return false
}

// maxFetchBytes is how many bytes a look for more records asks for.
const maxFetchBytes = 1 << 20
