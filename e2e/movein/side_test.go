//go:build e2e

package movein

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

// patience is how long a step may take on a busy machine.
const patience = 3 * time.Minute

var (
	uncommitted = kgo.ReadUncommitted()
	committed   = kgo.ReadCommitted()
)

// A side is one of the two clusters.
type side struct {
	t          *testing.T
	ctx        context.Context
	name, addr string
	admin      *kadm.Client
}

func newSide(t *testing.T, ctx context.Context, name, addr string) *side {
	s := &side{t: t, ctx: ctx, name: name, addr: addr}
	s.admin = kadm.NewClient(s.client())
	return s
}

func (s *side) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%s: %v", s.name, err)
	}
}

// client returns a client whose records name their partitions.
func (s *side) client(options ...kgo.Opt) *kgo.Client {
	s.t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.addr), kgo.MetadataMinAge(100*time.Millisecond),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))...)
	s.must(nil, err)
	s.t.Cleanup(client.Close)
	return client
}

// create makes a topic. settings are names and values in turn.
func (s *side) create(topic string, partitions int32, settings ...string) {
	s.t.Helper()
	configs := map[string]*string{}
	for pair := range slices.Chunk(settings, 2) {
		configs[pair[0]] = &pair[1]
	}
	s.must(s.admin.CreateTopic(s.ctx, partitions, 1, configs, topic))
}

// write writes n records to partition 0, and returns the first one.
func (s *side) write(client *kgo.Client, topic, kind string, n int) *kgo.Record {
	s.t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: fmt.Append(nil, kind, i),
			Headers: []kgo.RecordHeader{{Key: "kind", Value: []byte(kind)}}})
	}
	s.must(nil, client.ProduceSync(s.ctx, records...).FirstErr())
	return records[0]
}

// An entry is all that a consumer gets of a record, or of a marker.
type entry struct {
	offset, ms, producer int64
	epoch                int32
	attributes           kgo.RecordAttrs
	key, headers         string
	value                uint32 // its checksum
}

// bounds returns where the partitions of a topic begin and end, once all have leaders.
func (s *side) bounds(topic string) (starts, ends map[int32]kadm.ListedOffset) {
	s.t.Helper()
	list := func(ask func(context.Context, ...string) (kadm.ListedOffsets, error)) (got map[int32]kadm.ListedOffset) {
		testcluster.Eventually(s.t, patience, func() error {
			listed, err := ask(s.ctx, topic)
			got = listed[topic]
			if err != nil || len(got) == 0 {
				return fmt.Errorf("no offsets of %s: %v", topic, err)
			}
			return listed.Error()
		})
		return got
	}
	return list(s.admin.ListStartOffsets), list(s.admin.ListEndOffsets)
}

// read returns all records and markers of a topic, by partition.
func (s *side) read(topic string, level kgo.IsolationLevel) map[int32][]entry {
	s.t.Helper()
	starts, ends := s.bounds(topic)
	unread := 0
	for p := range ends {
		if starts[p].Offset < ends[p].Offset {
			unread++
		}
	}

	client := s.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(level), kgo.KeepControlRecords())
	defer client.Close()
	got := map[int32][]entry{}
	for unread > 0 {
		fetches := client.PollFetches(s.ctx)
		s.must(nil, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			got[r.Partition] = append(got[r.Partition], entry{r.Offset, r.Timestamp.UnixMilli(), r.ProducerID,
				r.LeaderEpoch, r.Attrs, string(r.Key), fmt.Sprint(r.Headers), crc32.ChecksumIEEE(r.Value)})
			if r.Offset == ends[r.Partition].Offset-1 {
				unread--
			}
		})
	}
	return got
}
