package kafkaops

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// defaultTombstoneMs is the default of delete.retention.ms.
	defaultTombstoneMs = 24 * 60 * 60 * 1000
	// tombstoneMargin is taken off delete.retention.ms. Clocks differ, and a reader may get a value for a while after
	// the pass that has removed it, above all from the bucket.
	tombstoneMargin = 5 * time.Minute

	resumptionFormat = "since=%d retention=%d gaps=%t"
)

// Compaction is what a reader knows of a topic's cleanup.
type Compaction struct {
	IsOn        bool
	IsAssumed   bool  // cleanup.policy is not known, so IsOn and Deletes are true
	Deletes     bool  // retention removes records, too
	TombstoneMs int64 // delete.retention.ms
}

// IsKnown reports whether the topic is compacted for certain.
func (c Compaction) IsKnown() bool { return c.IsOn && !c.IsAssumed }

// AssumedCompaction is that of a topic whose settings cannot be read.
func AssumedCompaction() Compaction {
	return Compaction{IsOn: true, IsAssumed: true, Deletes: true, TombstoneMs: defaultTombstoneMs}
}

// DescribeCompaction returns an entry for each topic. Reading needs no permission for the settings, so what a broker
// does not tell is assumed.
func DescribeCompaction(ctx context.Context, client *kgo.Client, topics ...string) map[string]Compaction {
	all := map[string]Compaction{}
	for _, topic := range topics {
		all[topic] = AssumedCompaction()
	}

	described, _ := kadm.NewClient(client).DescribeTopicConfigs(ctx, topics...)
	for _, topic := range described {
		c := AssumedCompaction()
		for _, setting := range topic.Configs {
			value := setting.MaybeValue()
			if setting.Key == "cleanup.policy" && setting.Value != nil {
				c.IsOn = strings.Contains(value, "compact")
				c.Deletes = strings.Contains(value, "delete")
				c.IsAssumed = false
			}
			if ms, err := strconv.ParseInt(value, 10, 64); setting.Key == "delete.retention.ms" && err == nil {
				c.TombstoneMs = ms
			}
		}
		all[topic.Name] = c
	}
	return all
}

// A Resumption is what a read of a compacted partition leaves for the one that continues it. The zero value says that
// nothing is known of the earlier read.
type Resumption struct {
	// SinceMs and TombstoneMs are a time, and the least delete.retention.ms that was seen since. For that long, the
	// log keeps the tombstones of the values that were read.
	SinceMs, TombstoneMs int64
	HasGaps              bool // the read has passed some, and has not ended
}

// ParseResumption reads the result of String. Any other text gives the zero value.
func ParseResumption(text string) (r Resumption) {
	if _, err := fmt.Sscanf(text, resumptionFormat, &r.SinceMs, &r.TombstoneMs, &r.HasGaps); err != nil {
		return Resumption{}
	}
	return r
}

// String returns the form that checkpoints store.
func (r Resumption) String() string {
	return fmt.Sprintf(resumptionFormat, r.SinceMs, r.TombstoneMs, r.HasGaps)
}

// keepsTombstones reports whether no tombstone can have gone that the reader needs.
func (r Resumption) keepsTombstones() bool {
	return time.Now().Add(tombstoneMargin).UnixMilli()-r.SinceMs < r.TombstoneMs
}

// ResumptionAt returns what can be told of an earlier read that has ended at span.End, and has left nothing else.
// All that follows was written after the last record of span, if that has no timestamp from the future.
func ResumptionAt(ctx context.Context, log Log, span Span, c Compaction) Resumption {
	search := LastSearch{Log: log, Matches: func(*kgo.Record) (bool, error) { return true, nil }}
	last, err := search.searchBack(ctx, span)
	if err != nil || last == nil || last.Timestamp.After(time.Now()) { // a read may begin there to pass over damage
		return Resumption{}
	}
	return Resumption{SinceMs: last.Timestamp.UnixMilli(), TombstoneMs: c.TombstoneMs}
}
