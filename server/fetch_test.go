package server

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/fetch"
	"varve/metadata"
	"varve/replica"
)

// fetchOne is a fetch of partition 0 by topic id.
func fetchOne(topic metadata.TopicID, offset int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes = 1 << 20
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.FetchOffset = offset
	rp.PartitionMaxBytes = 1 << 20
	req.Topics = []kmsg.FetchRequestTopic{{TopicID: topic, Partitions: []kmsg.FetchRequestTopicPartition{rp}}}
	return req
}

// TestAFetchIsCountedOnce: also one that waits, and reads anew when its time is over.
func TestAFetchIsCountedOnce(t *testing.T) {
	m := newMiniature(t, 1, nil)
	id := m.create("t", 1, nil, 1)
	p := m.leader(id, 0)
	acked(t, p, produce(t, p, "x"))
	req := fetchOne(id, 0)
	req.MinBytes = 1 << 20
	req.MaxWaitMillis = 10
	got := ask[*kmsg.FetchResponse](dial(t, m.addr(1)), req, 13).Topics[0].Partitions[0]
	if n, bytes := p.Traffic().Fetches.Load(), p.Traffic().BytesOut.Load(); len(got.RecordBatches) == 0 || n != 1 ||
		bytes != int64(len(got.RecordBatches)) {
		t.Errorf("%d fetches of %d bytes counted, want one of %d", n, bytes, len(got.RecordBatches))
	}
}

// leaveDisk seals what a partition has and removes it, as if it were in the bucket.
func leaveDisk(t *testing.T, p *replica.Partition) {
	t.Helper()
	if err := p.RollIfDue(time.Now().Add(time.Hour), time.Millisecond); err != nil {
		t.Fatal(err)
	}
	if _, _, err := p.Trim(p.Log().End()); err != nil || p.Log().LocalStart() != p.Log().End() {
		t.Fatalf("the log begins at %d: %v", p.Log().LocalStart(), err)
	}
}

// TestWhatIsNamedTwiceIsServedOnce: the last one counts, as in Kafka, and a small request does not
// fill the memory.
func TestWhatIsNamedTwiceIsServedOnce(t *testing.T) {
	req := kmsg.NewPtrFetchRequest()
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = "t"
	for i := range int32(3 * manyEntries) {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = i % 2
		p.FetchOffset = int64(i)
		topic.Partitions = append(topic.Partitions, p)
	}
	req.Topics = append(req.Topics, topic)
	got := entriesOf(&metadata.Image{}, req)
	if len(got) != 2 || got[0].Request.Offset != 3*manyEntries-2 || got[1].Request.Offset != 3*manyEntries-1 {
		t.Errorf("%d entries: %+v", len(got), got[:min(len(got), 2)])
	}
}

// TestOldClientsAskAnotherBroker: those of Fetch 4 and 5 do not know the code for a disk or a
// bucket that fails.
func TestOldClientsAskAnotherBroker(t *testing.T) {
	m := newMiniature(t, 1, nil)
	p := m.leader(m.create("t", 1, nil, 1), 0)
	acked(t, p, produce(t, p, "x"))
	leaveDisk(t, p)
	for version, want := range map[int16]error{5: kerr.NotLeaderForPartition, 6: kerr.KafkaStorageError} {
		req := fetchOne(metadata.TopicID{}, 0)
		req.Topics[0].Topic = "t"
		got := ask[*kmsg.FetchResponse](dial(t, m.addr(1)), req, version).Topics[0].Partitions[0].ErrorCode
		if !errors.Is(kerr.ErrorForCode(got), want) {
			t.Errorf("version %d: %v, want %v", version, kerr.ErrorForCode(got), want)
		}
	}
}

// A stuckBucket does not answer.
type stuckBucket struct{ fetch.RemoteReader }

func (stuckBucket) NewestTime(context.Context, metadata.TopicPartition, int64, int64) (int64, error) {
	return 1 << 62, nil // so each time has to be looked for in an object
}

func (stuckBucket) OffsetForTimestamp(ctx context.Context, _ metadata.TopicPartition, _,
	_ int64) (commitlog.TimestampOffset, bool, error) {
	<-ctx.Done()
	return commitlog.TimestampOffset{}, false, ctx.Err()
}

// TestASlowLookUpHoldsUpNoOther: partition 0 has to be looked for in the bucket, partition 1 has
// not.
func TestASlowLookUpHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	id := m.create("t", 2, nil, 1)
	for i := range int32(2) {
		acked(t, m.leader(id, i), produce(t, m.leader(id, i), "x"))
	}
	leaveDisk(t, m.leader(id, 0))
	_, addr := startServer(t, Config{Image: m.image, Fetcher: fetch.New(m.nodes[1].parts, stuckBucket{})})

	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.TimeoutMillis = 1000
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = "t"
	for i := range int32(2) {
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition = i
		rp.Timestamp = 1
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)

	got := ask[*kmsg.ListOffsetsResponse](dial(t, addr), req, 10).Topics[0].Partitions
	checkCode(t, "in the bucket", got[0].ErrorCode, kerr.RequestTimedOut, nil)
	if checkCode(t, "on disk", got[1].ErrorCode, nil, nil); got[1].Offset != 0 {
		t.Errorf("%+v", got[1])
	}
}

// TestOnlyBrokersAcknowledge: a fetch that names a broker, and not as what that is registered, is
// no word of its disk.
func TestOnlyBrokersAcknowledge(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, map[string]string{"replica.lag.time.max.ms": "600000"})
	id := m.create("t", 1, nil, 1, 2)
	p := m.leader(id, 0)
	m.nodes[2].disk.Lock()
	defer m.nodes[2].disk.Unlock()
	end := produce(t, p, "x")
	eventually(t, "the leader's own disk", func() bool { return p.Log().Durable() == end })
	for _, epoch := range []int64{-1, 0, 1} { // it is registered as 1
		req := fetchOne(id, end)
		req.SessionEpoch = newSessionEpoch
		req.ReplicaState.ID = 2
		req.ReplicaState.Epoch = epoch
		ask[*kmsg.FetchResponse](dial(t, m.addr(1)), req, 17)
		if ok, err := p.Acked(end, -1, p.LeaderEpoch()); ok != (epoch == 1) || err != nil {
			t.Errorf("after a fetch of epoch %d: acknowledged %v, %v", epoch, ok, err)
		}
	}
}

// TestOldConsumersLookUpOffsets: librdkafka before 1.8 asks for both ends, and for a time, in
// version 0, whose answer is a list.
func TestOldConsumersLookUpOffsets(t *testing.T) {
	m := newMiniature(t, 1, nil)
	part := m.leader(m.create("old", 1, nil, 1), 0)
	acked(t, part, produce(t, part, "a", "b", "c"))
	p := dial(t, m.addr(1))
	for _, test := range []struct {
		name      string
		timestamp int64
		most      int32
		want      []int64
	}{
		{"earliest", fetch.Earliest, 1, []int64{0}}, {"latest", fetch.Latest, 1, []int64{3}},
		{"several", fetch.Latest, 5, []int64{3}}, {"none wanted", fetch.Latest, 0, nil},
		{"by time", 1, 1, []int64{0}}, {"after the last record", 1 << 60, 1, nil},
	} {
		req := kmsg.NewPtrListOffsetsRequest()
		req.ReplicaID = -1
		rt := kmsg.NewListOffsetsRequestTopic()
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Timestamp = test.timestamp
		rp.MaxNumOffsets = test.most
		rt.Topic = "old"
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
		got := ask[*kmsg.ListOffsetsResponse](p, req, 0).Topics[0].Partitions[0]
		checkCode(t, test.name, got.ErrorCode, nil, nil)
		if !slices.Equal(got.OldStyleOffsets, test.want) {
			t.Errorf("%s: %v, want %v", test.name, got.OldStyleOffsets, test.want)
		}
	}
}
