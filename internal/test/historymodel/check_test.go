package historymodel

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// check holds all that clients can see against the model.
func (w *world) check() {
	w.settle()
	for _, t := range w.model.in(live) {
		var consumed [partitionsPerTopic][]record
		for i := range t.partitions {
			consumed[i] = w.checkPartition(t, i)
		}
		w.checkTable(t, consumed)
	}
	w.tablesPaused = max(w.tablesPaused-1, 0)
	for _, group := range []string{plainGroup, w.transactional[0].name, w.transactional[1].name} {
		w.checkGroup(group)
	}
	w.noteUploads()
}

// served returns the names of the topics that a broker serves, by their ids.
func (c *cluster) served(n *node) map[[16]byte]string {
	names := map[[16]byte]string{}
	for _, t := range c.metadata(n).Topics {
		if !t.IsInternal {
			names[t.TopicID] = *t.Topic
		}
	}
	return names
}

// settle waits until all brokers serve the model's topics, and are in sync.
func (w *world) settle() {
	want := map[[16]byte]string{}
	for _, t := range w.model.in(live) {
		want[t.id] = t.name
	}
	w.await("the topics", func() error {
		for _, n := range w.running() {
			if got := w.served(n); !maps.Equal(got, want) {
				return fmt.Errorf("broker %d serves %v, not %v", n.id, slices.Sorted(maps.Values(got)),
					slices.Sorted(maps.Values(want)))
			}
		}
		return nil
	})
	w.awaitInSync()
}

// allTopics returns what a broker says of all topics, and of the deleted ones, which keep their
// replicas under hidden names (docs/internals/design/0011-deleted-topics.md).
func (w *world) allTopics(n *node) []kmsg.MetadataResponseTopic {
	all := w.metadata(n).Topics
	for _, t := range w.model.in(deleted) {
		name := "__varve-deleted-" + uuid.UUID(t.id).String()
		resp, err := ask[*kmsg.MetadataResponse](w.cluster, n.id, 12,
			&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}})
		must(err)
		all = append(all, resp.Topics...)
	}
	return all
}

// awaitInSync waits until all partitions are led, and all brokers that run are in sync.
func (w *world) awaitInSync() {
	w.await("leaders and followers", func() error {
		for _, n := range w.running() {
			for _, t := range w.allTopics(n) {
				for _, p := range t.Partitions {
					if p.Leader < 0 || !w.nodes[p.Leader-1].Up() ||
						slices.Contains(p.Replicas, n.id) && !slices.Contains(p.ISR, n.id) {
						return unsettled(t, p)
					}
				}
			}
		}
		return nil
	})
}

func unsettled(t kmsg.MetadataResponseTopic, p kmsg.MetadataResponseTopicPartition) error {
	return fmt.Errorf("%s-%d has leader %d, and %d of %d in sync", *t.Topic, p.Partition, p.Leader, p.ISR, p.Replicas)
}

func (w *world) checkPartition(t *topic, i int) []record {
	p := t.partitions[i]
	where := fmt.Sprintf("%s-%d", t.label, i)

	// A coordinator writes markers after its response, and a new leader may not know the high
	// watermark yet.
	var got reading
	w.await("consumers to reach the end", func() (err error) {
		leader := w.leader(t.name, i)
		if err = w.checkTransactions(leader, t.name, i, p); err == nil {
			got, err = w.read(leader, t.name, i)
		}
		stable := max(slices.Min(append(p.openFrom(), got.end)), got.start)
		if err == nil && (got.end < p.end || got.stable != stable) {
			err = fmt.Errorf("they stop at %d of %d, not at %d of %d", got.stable, got.end, stable, p.end)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", where, err)
		}
		return nil
	})

	if err := p.see(got.start, got.end); err != nil {
		fail(where, err)
	}
	if err := p.seeRecords(got.records, t.thinned); err != nil {
		fail(where, err)
	}
	return got.records
}

// checkTransactions returns an error if the leader has a transaction open that has ended.
func (c *cluster) checkTransactions(leader int32, name string, i int, p *partition) error {
	resp, err := ask[*kmsg.DescribeProducersResponse](c, leader, 0, &kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: name, Partitions: []int32{int32(i)}}}})
	if err != nil {
		return err
	}
	described := resp.Topics[0].Partitions[0]
	for _, producer := range described.ActiveProducers {
		if from := producer.CurrentTxnStartOffset; from >= 0 && !slices.Contains(p.openFrom(), from) {
			return fmt.Errorf("the transaction from offset %d on has no marker", from)
		}
	}
	return kerr.ErrorForCode(described.ErrorCode)
}

// A reading is what a consumer of committed records gets of a partition.
type reading struct {
	start, stable, end int64
	records            []record
}

// The special timestamps of ListOffsets.
const (
	latest        = -1
	earliest      = -2
	earliestLocal = -4
)

func (c *cluster) listOffset(leader int32, name string, i int, timestamp int64) (int64, error) {
	resp, err := ask[*kmsg.ListOffsetsResponse](c, leader, 8, &kmsg.ListOffsetsRequest{ReplicaID: -1,
		Topics: []kmsg.ListOffsetsRequestTopic{{Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
			{Partition: int32(i), CurrentLeaderEpoch: -1, Timestamp: timestamp}}}}})
	if err != nil {
		return 0, err
	}
	return resp.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// offset is listOffset that waits for a leader.
func (c *cluster) offset(name string, i int, timestamp int64) (offset int64) {
	c.await("an offset", func() (err error) {
		offset, err = c.listOffset(c.leader(name, i), name, i, timestamp)
		return err
	})
	return offset
}

// read reads a partition from its start. franz-go leaves out what is aborted.
func (c *cluster) read(leader int32, name string, i int) (reading, error) {
	return c.readAt(leader, name, i, true)
}

// readAt is read at either isolation level. Without onlyCommitted, all offsets count as stable.
func (c *cluster) readAt(leader int32, name string, i int, onlyCommitted bool) (r reading, err error) {
	level, isolation := int8(0), kgo.ReadUncommitted()
	if onlyCommitted {
		level, isolation = 1, kgo.ReadCommitted()
	}
	if _, err := c.listOffset(leader, name, i, latest); err != nil {
		return r, err // a new leader does not know its end yet
	}
	if r.start, err = c.listOffset(leader, name, i, earliest); err != nil {
		return r, err
	}

	for offset, wait := r.start, int32(0); ; {
		req := kmsg.NewPtrFetchRequest()
		req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = level, 1, wait
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = int32(i), offset, 1<<20
		req.Topics = []kmsg.FetchRequestTopic{{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
		resp, err := ask[*kmsg.FetchResponse](c, leader, 12, req)
		if err != nil {
			return r, err
		}

		got, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset, Topic: name,
			Partition: int32(i), IsolationLevel: isolation}, &resp.Topics[0].Partitions[0],
			kgo.DefaultDecompressor(), nil)
		if got.Err != nil {
			return r, fmt.Errorf("at offset %d: %w", offset, got.Err)
		}
		r.stable, r.end = got.LastStableOffset, got.HighWatermark
		if !onlyCommitted {
			r.stable = r.end
		}
		for _, x := range got.Records {
			r.records = append(r.records, record{x.Offset, string(x.Key), string(x.Value)})
		}

		if next >= r.stable {
			return r, nil
		}
		if next == offset && wait > 0 {
			return r, fmt.Errorf("consumers get nothing at offset %d of %d", offset, r.stable)
		}
		offset, wait = next, 200 // for the bucket
	}
}

// checkGroup waits for the right offsets: those of a transaction come after its end.
func (w *world) checkGroup(group string) {
	req := &kmsg.OffsetFetchRequest{Group: group, Topics: []kmsg.OffsetFetchRequestTopic{}}
	for _, t := range w.model.in(live) {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: t.name, Partitions: []int32{0, 1}})
	}
	w.await("the offsets of a group", func() error {
		resp, err := coordinate(w.cluster, ofGroup, group, 7, req,
			func(r *kmsg.OffsetFetchResponse) int16 { return r.ErrorCode })
		if err != nil {
			return err
		}
		for _, fetched := range resp.Topics {
			t := w.model.named(fetched.Topic)
			for _, p := range fetched.Partitions {
				if err = kerr.ErrorForCode(p.ErrorCode); err == nil {
					err = t.partitions[p.Partition].seeOffset(group, p.Offset)
				}
				if err != nil {
					return fmt.Errorf("%s-%d: %w", t.label, p.Partition, err)
				}
			}
		}
		return nil
	})
}

// An object has the records [base, end) of a partition (docs/internals/format/segment-object.md).
type object struct {
	path      string
	base, end int64
}

// objects lists what the bucket has under the id of a topic.
func (c *cluster) objects(t *topic, partition int) (all []object) {
	paths, err := filepath.Glob(fmt.Sprintf("%s/??/%s/%d/*.idx", c.bucket(), uuid.UUID(t.id), partition))
	must(err)
	for _, path := range paths {
		o := object{path: strings.TrimSuffix(path, ".idx") + ".log"}
		_, err := fmt.Sscanf(filepath.Base(path), "%d-%d-", &o.base, &o.end)
		must(err)
		all = append(all, o)
	}
	return all
}

// noteUploads tells the model what the bucket has. It does not ask a broker.
func (w *world) noteUploads() {
	tails := w.tails()
	for _, t := range w.model.topics {
		for i, p := range t.partitions {
			for _, o := range w.objects(t, i) {
				p.uploaded = max(p.uploaded, o.end)
			}
			p.shipped = tails.End(t.id, i, p.uploaded)
			if end := tails.End(t.id, i, p.minStart); end > p.minStart { // removed records need not be shipped
				p.shipped = max(p.shipped, end)
			}
		}
	}
}
