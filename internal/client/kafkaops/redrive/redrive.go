// Package redrive sends the dead letters of a share group back to their source partitions, each record once.
package redrive

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/commitlog/record"
	"varve/internal/client/kafkaops"
	"varve/internal/config"
	"varve/internal/share/deadletter"
	"varve/internal/share/sharestate"
	"varve/metadata"
)

// maxListed bounds Result.Skips.
const maxListed = 100

// Options choose the dead letters. A filter that is zero chooses all.
type Options struct {
	Group        string
	From         string // the dead-letter topic; empty: the group's
	Topics       []string
	Partitions   []int32 // of the sources
	Offsets      []int64
	Since, Until time.Time // of the dead letters; Until is exclusive
	Causes       []sharestate.Cause
	Limit        int64 // of records to send
	DryRun       bool
	CopiesErased bool // every erasure of the sources was repeated in the dead-letter topic
}

// An Outcome is why a dead letter was not sent back.
type Outcome string

// The outcomes.
const (
	Gone        Outcome = "gone"
	MaybeErased Outcome = "maybe_erased"
	Invalid     Outcome = "invalid"
	Refused     Outcome = "refused"
)

// A Result says what a run has done, or in a dry run would do.
type Result struct {
	Group       string       `json:"group"`
	From        string       `json:"dead_letter_topic"`
	DryRun      bool         `json:"dry_run"`
	Sent        int64        `json:"sent"`
	AlreadySent int64        `json:"already_sent"`
	Skipped     int64        `json:"skipped"`
	Partitions  []*Partition `json:"partitions"`
	Skips       []Skip       `json:"skips"` // the first of Skipped
}

// A Partition counts the dead letters of one source partition.
type Partition struct {
	Topic       string `json:"topic"`
	Partition   int32  `json:"partition"`
	Sent        int64  `json:"sent"`
	AlreadySent int64  `json:"already_sent"`
}

// A Skip is a dead letter that cannot be sent back.
type Skip struct {
	Partition int32   `json:"dead_letter_partition"`
	Offset    int64   `json:"dead_letter_offset"`
	Outcome   Outcome `json:"outcome"`
	Reason    string  `json:"reason"`
}

// A Redrive is one run. It belongs to one goroutine.
type Redrive struct {
	Result Result // so far, also after an error

	options Options
	client  *kgo.Client
	from    []kafkaops.PartitionInfo
	ranges  map[kafkaops.PartitionName]kafkaops.LogRange // of from, at the start
	// sources are the partitions of the topics in which the group has offsets. Headers can name no others.
	sources  map[metadata.TopicPartition]*source
	topicIDs map[string]metadata.TopicID
	journal  journal
}

// A letter is a dead letter with the offset of its record.
type letter struct {
	*kgo.Record
	sourceOffset int64
}

// Prepare finds the dead letters that exist now, and changes nothing. client has ClientOptions.
func Prepare(ctx context.Context, client *kgo.Client, o Options) (*Redrive, error) {
	r := &Redrive{options: o, client: client, journal: journal{client: client, group: o.Group, dryRun: o.DryRun},
		sources: map[metadata.TopicPartition]*source{}, topicIDs: map[string]metadata.TopicID{}}
	settings, err := kafkaops.GroupConfigs(ctx, client, o.Group)
	if err != nil {
		return nil, fmt.Errorf("group %q: %s", o.Group, kafkaops.Reason(err))
	}
	for _, s := range settings {
		switch {
		case s.Value == nil:
		case s.Name == config.DeadLetterTopic:
			o.From = cmp.Or(o.From, *s.Value)
		case s.Name == config.ShareIsolationLevel:
			r.journal.readCommitted = *s.Value == "read_committed"
		}
	}
	if o.From == "" {
		return nil, fmt.Errorf("group %q has no %s: check its name, or give its former dead-letter topic with --from",
			o.Group, config.DeadLetterTopic)
	}
	r.Result = Result{Group: o.Group, From: o.From, DryRun: o.DryRun, Partitions: []*Partition{}, Skips: []Skip{}}
	r.journal.topic = o.From + journalSuffix

	topics, err := kafkaops.FindTopics(ctx, kadm.NewClient(client), o.From)
	if err != nil {
		return nil, fmt.Errorf("dead-letter topic %s: %w", o.From, err)
	}
	r.from = kafkaops.Partitions(topics)
	r.ranges = kafkaops.LogRanges(ctx, kafkaops.Retrying(client), r.from, true)
	for name, log := range r.ranges {
		if log.Err != nil {
			return nil, kafkaops.FailedAt(name, log.Err)
		}
	}
	return r, r.findSources(ctx)
}

func (r *Redrive) findSources(ctx context.Context) error {
	admin := kadm.NewClient(r.client)
	g := &kafkaops.Group{Name: r.options.Group, IsShare: true}
	kafkaops.FetchOffsets(ctx, admin, g)
	if g.Err != nil {
		return fmt.Errorf("group %q: %s", g.Name, kafkaops.Reason(g.Err))
	}
	names := slices.DeleteFunc(g.Topics(), func(name string) bool { return name == r.Result.From })
	if len(names) == 0 {
		return fmt.Errorf("share group %q has no offsets in topics that you may describe: check its name and your "+
			"ACLs, or start its consumers first", g.Name)
	}
	for _, name := range r.options.Topics {
		if !slices.Contains(names, name) {
			return fmt.Errorf("share group %q has no offsets in topic %q: check the names and your ACLs", g.Name, name)
		}
	}
	topics, err := kafkaops.FindTopics(ctx, admin, names...)
	if err != nil {
		return err
	}
	for _, p := range kafkaops.Partitions(topics) {
		s := &source{Reader: kafkaops.Reader{Client: r.client, PartitionInfo: p}, sent: map[int64]bool{}}
		r.sources[s.Key()], r.topicIDs[p.Topic] = s, p.TopicID
	}
	_, err = kafkaops.ChoosePartitions(topics, r.options.Partitions)
	return err
}

// Total returns how many offsets of the dead-letter topic Run goes through.
func (r *Redrive) Total() (n int64) {
	for _, log := range r.ranges {
		n += log.Records()
	}
	return n
}

// Run sends the records, and calls progress with each part of Total that is done. It stops an earlier run for the
// group. When ctx ends, it finishes its transaction first.
func (r *Redrive) Run(ctx context.Context, progress func(offsets int)) error {
	if r.Total() == 0 {
		return nil
	}
	if err := r.journal.open(ctx, r.sources); err != nil {
		return err
	}
	for _, p := range r.from {
		from := kafkaops.Reader{Client: r.client, PartitionInfo: p}
		err := from.Scan(ctx, r.ranges[p.PartitionName], true, func(records []*kgo.Record, n int64) (bool, error) {
			err := r.sendAll(ctx, records)
			progress(int(n))
			return !r.atLimit(0), err
		})
		if err != nil || r.atLimit(0) {
			return err
		}
	}
	return nil
}

func (r *Redrive) atLimit(unsent int) bool {
	return r.options.Limit > 0 && r.Result.Sent+int64(unsent) >= r.options.Limit
}

// sendAll sends back those of deadLetters that the options choose.
func (r *Redrive) sendAll(ctx context.Context, deadLetters []*kgo.Record) error {
	chosen := map[*source][]letter{}
	for _, dead := range deadLetters {
		if s, offset := r.choose(dead); s != nil {
			chosen[s] = append(chosen[s], letter{dead, offset})
		}
	}
	byName := func(a, b *source) int { return a.Compare(b.PartitionName) }
	for _, s := range slices.SortedFunc(maps.Keys(chosen), byName) {
		if s.counts == nil {
			s.counts = &Partition{Topic: s.Topic, Partition: s.Partition}
			r.Result.Partitions = append(r.Result.Partitions, s.counts)
		}
		letters := chosen[s]
		slices.SortStableFunc(letters, func(a, b letter) int { return cmp.Compare(a.sourceOffset, b.sourceOffset) })
		for len(letters) > 0 && !r.atLimit(0) {
			var err error
			if letters, err = r.sendBatch(ctx, s, letters); err != nil {
				return err
			}
		}
	}
	return nil
}

// choose returns where the record of a dead letter is, or nil if it is not to be sent.
func (r *Redrive) choose(dead *kgo.Record) (*source, int64) {
	headers := make([]record.Header, len(dead.Headers))
	for i, h := range dead.Headers {
		headers[i] = record.Header(h)
	}
	origin, err := deadletter.ParseOrigin(headers)
	origin.TopicID = cmp.Or(origin.TopicID, r.topicIDs[origin.Topic])
	s := r.sources[origin.TopicPartition]
	if s != nil {
		origin.Topic = s.Topic // it may have been restored under another name
	}

	switch o := r.options; {
	case origin.Group != o.Group:
	case !kafkaops.TimeRange{Since: o.Since, Until: o.Until}.Contains(dead.Timestamp):
	case !allows(o.Topics, origin.Topic), !allows(o.Partitions, origin.Partition), !allows(o.Offsets, origin.Offset):
	case len(o.Causes) > 0 && !slices.Contains(o.Causes, origin.Cause):
	case err != nil:
		r.skip(dead, Invalid, err.Error())
	case s == nil:
		r.skip(dead, Invalid, fmt.Sprintf("partition %d of topic %.249q was deleted, or the group does not read it, "+
			"or you may not describe it", origin.Partition, origin.Topic))
	default:
		return s, origin.Offset
	}
	return nil, 0
}

func allows[T comparable](filter []T, value T) bool {
	return len(filter) == 0 || slices.Contains(filter, value)
}

func (r *Redrive) skip(dead *kgo.Record, outcome Outcome, reason string) {
	if r.Result.Skipped++; r.Result.Skipped <= maxListed {
		r.Result.Skips = append(r.Result.Skips, Skip{dead.Partition, dead.Offset, outcome, reason})
	}
}
