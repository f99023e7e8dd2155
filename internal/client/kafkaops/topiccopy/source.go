package topiccopy

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
)

// A source is a topic or a file.
type source struct {
	origin     Origin
	partitions []reader
	compaction kafkaops.Compaction // zero for a file
}

// choose returns the wanted partitions in order, or all if none is named.
func (s source) choose(wanted []int32) (chosen []int32, _ error) {
	for _, partition := range wanted {
		if partition < 0 || int(partition) >= len(s.partitions) {
			return nil, fmt.Errorf("--partitions names partition %d, but the source's last one is %d", partition,
				len(s.partitions)-1)
		}
	}
	for partition := range int32(len(s.partitions)) {
		if len(wanted) == 0 || slices.Contains(wanted, partition) {
			chosen = append(chosen, partition)
		}
	}
	return chosen, nil
}

// A reader reads one partition of a topic or a file.
type reader interface {
	LogRange(ctx context.Context, committed bool) (kafkaops.LogRange, error)
	Fetch(ctx context.Context, offset int64, committed bool) (kafkaops.Fetched, error)
	// firstSince returns an offset below which all records are older than a time in ms.
	firstSince(ctx context.Context, millis int64) (int64, error)
	// label names the record at an offset for people.
	label(offset int64) string
}

func (o Options) openSource(ctx context.Context) (source, error) {
	if o.File != nil {
		return o.File.open()
	}
	return o.Source.open(ctx)
}

func (t Topic) open(ctx context.Context) (source, error) {
	topics, err := kafkaops.FindTopics(ctx, kadm.NewClient(t.Client), t.Name)
	if err != nil {
		return source{}, err
	}
	cluster, err := t.clusterID(ctx)
	if err != nil {
		return source{}, err
	}

	s := source{origin: Origin{Cluster: cluster, Topic: t.Name, TopicID: [16]byte(topics[t.Name].ID)}}
	s.compaction = t.compaction(ctx)
	for _, p := range kafkaops.Partitions(topics) {
		s.partitions = append(s.partitions, topicReader{&kafkaops.Reader{Client: t.Client, PartitionInfo: p}})
	}
	return s, nil
}

func (t Topic) compaction(ctx context.Context) kafkaops.Compaction {
	return kafkaops.DescribeCompaction(ctx, t.Client, t.Name)[t.Name]
}

// snapshotConfig returns what all reads of a partition of s have in common.
func (o Options) snapshotConfig(s source, partition int32) kafkaops.SnapshotConfig {
	return kafkaops.SnapshotConfig{Log: committedLog{s.partitions[partition]}, Compaction: s.compaction,
		Describe: o.Source.compaction, MaxKeys: kafkaops.MaxSnapshotKeys}
}

// resumptionAt returns what can be told of the records that a user has from below a start offset, or nil if there
// can be none, or the source is not known to compact.
func (o Options) resumptionAt(ctx context.Context, cfg kafkaops.SnapshotConfig, stable kafkaops.LogRange,
	start int64) *kafkaops.Resumption {
	if start == 0 || !cfg.Compaction.IsKnown() {
		return nil
	}
	if !o.PreviousRun.IsZero() {
		return &kafkaops.Resumption{SinceMs: o.PreviousRun.UnixMilli(), TombstoneMs: cfg.Compaction.TombstoneMs}
	}
	before := kafkaops.Span{First: stable.Start, End: min(start, stable.End)}
	return new(kafkaops.ResumptionAt(ctx, cfg.Log, before, cfg.Compaction))
}

// A committedLog is a kafkaops.Log with one partition.
type committedLog struct{ from reader }

// Range implements kafkaops.Log.
func (l committedLog) Range(ctx context.Context, _ kafkaops.PartitionInfo) kafkaops.LogRange {
	log, err := l.from.LogRange(ctx, true)
	log.Err = err
	return log
}

// Fetch implements kafkaops.Log.
func (l committedLog) Fetch(ctx context.Context, _ kafkaops.PartitionInfo, offset int64) (kafkaops.Fetched, error) {
	return l.from.Fetch(ctx, offset, true)
}

func (t Topic) clusterID(ctx context.Context) (string, error) {
	cluster, err := kadm.NewClient(t.Client).BrokerMetadata(ctx)
	if err != nil {
		return "", fmt.Errorf("the cluster of topic %s: %s", t.Name, kafkaops.Reason(err))
	}
	return cluster.Cluster, nil
}

func (t Topic) settings(ctx context.Context, names ...string) (map[string]string, error) {
	described, err := kadm.NewClient(t.Client).DescribeTopicConfigs(ctx, t.Name)
	own, missing := described.On(t.Name, nil)
	if err = cmp.Or(err, missing, own.Err); err != nil {
		return nil, fmt.Errorf("the settings of topic %s: %s", t.Name, kafkaops.Reason(err))
	}

	settings := map[string]string{}
	for _, c := range own.Configs {
		if slices.Contains(names, c.Key) && c.Value != nil {
			settings[c.Key] = *c.Value
		}
	}
	return settings, nil
}

type topicReader struct{ *kafkaops.Reader }

func (r topicReader) label(offset int64) string { return fmt.Sprintf("offset %d", offset) }

func (r topicReader) firstSince(ctx context.Context, millis int64) (int64, error) {
	if millis <= 0 { // negative times ask for other things
		return 0, nil
	}

	var found kafkaops.ListedOffset
	err := r.Retry(ctx, func() error {
		partitions := []kafkaops.PartitionInfo{r.PartitionInfo}
		found = kafkaops.ListOffsets(ctx, kafkaops.Retrying(r.Client), partitions, millis, false)[r.PartitionName]
		return found.Err
	})
	if found.Offset == kafkaops.Unknown {
		return math.MaxInt64, err
	}
	return found.Offset, err
}

// checkTimestamp refuses a time that the client has garbled. It counts in nanoseconds, which overflow in the year 2262
// and then leave a fraction of a millisecond.
func checkTimestamp(r *kgo.Record) error {
	if r.Timestamp.Nanosecond()%int(time.Millisecond) != 0 {
		return fmt.Errorf("offset %d has a timestamp after the year 2262, which would not be copied exactly: "+
			"pass over it with --start-offsets", r.Offset)
	}
	return nil
}

// A cursor reads a partition forwards, record by record.
type cursor struct {
	from      reader
	end       int64
	committed bool

	fetched kafkaops.Fetched
}

// seek returns the first record from offset on, or nil if there is none below the end. Offsets must not decrease.
func (c *cursor) seek(ctx context.Context, offset int64) (*kgo.Record, error) {
	for {
		for len(c.fetched.Records) > 0 && c.fetched.Records[0].Offset < offset {
			c.fetched.Records = c.fetched.Records[1:]
		}
		if len(c.fetched.Records) > 0 && c.fetched.Records[0].Offset < c.end {
			return c.fetched.Records[0], nil
		}

		next := max(offset, c.fetched.Next)
		if next >= c.end {
			return nil, nil
		}
		fetched, err := c.from.Fetch(ctx, next, c.committed)
		if err != nil {
			return nil, err
		}
		c.fetched = fetched
	}
}

// each calls visit with the records from offset on, until it returns false or an error.
func (c *cursor) each(ctx context.Context, offset int64, visit func(*kgo.Record) (more bool, err error)) error {
	for {
		r, err := c.seek(ctx, offset)
		if err != nil || r == nil {
			return err
		}
		if more, err := visit(r); err != nil || !more {
			return err
		}
		offset = r.Offset + 1
	}
}
