package replica

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/metadata"
)

// fakeTier has the offsets below 100, in leader epoch 3.
type fakeTier struct {
	TieredRestorer
	failures atomic.Int32 // still to come
	uploaded atomic.Int64 // removed records below it
}

func (*fakeTier) HasSegmentsFrom(context.Context, metadata.TopicPartition, int64) (bool, error) {
	return true, nil
}

func (f *fakeTier) ReplicaStart(context.Context, metadata.TopicPartition, int64) (int64, []commitlog.EpochEntry,
	[]byte, error) {
	if f.failures.Add(-1) >= 0 {
		return 0, nil, nil, errors.New("the store is away")
	}
	return 100, []commitlog.EpochEntry{{Epoch: 3}}, nil, nil
}

func (f *fakeTier) AwaitsUpload(_ *Partition, offset int64) bool { return f.uploaded.Load() < offset }

// fakeLeader has its whole log on disk, and tells from where it is fetched.
type fakeLeader struct {
	epochEnd kmsg.OffsetForLeaderEpochResponseTopicPartition
	refusals atomic.Int32 // of ListOffsets, still to come
	fetched  chan int64
}

func (l *fakeLeader) Dial(ctx context.Context, _ *metadata.Broker, _ string) (Conn, error) {
	return &fakeLeaderConn{l, ctx.Done(), make(chan kmsg.Response, 1)}, nil
}

type fakeLeaderConn struct {
	*fakeLeader
	closed    <-chan struct{}
	responses chan kmsg.Response
}

func (c *fakeLeaderConn) Send(req kmsg.Request) error {
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		c.fetched <- req.Topics[0].Partitions[0].FetchOffset
	case *kmsg.ListOffsetsRequest:
		if c.refusals.Add(-1) >= 0 {
			return kerr.UnknownLeaderEpoch
		}
		c.responses <- &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{
			{Partitions: make([]kmsg.ListOffsetsResponseTopicPartition, 1)}}}
	default:
		c.responses <- &kmsg.OffsetForLeaderEpochResponse{Topics: []kmsg.OffsetForLeaderEpochResponseTopic{
			{Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{c.epochEnd}}}}
	}
	return nil
}

func (c *fakeLeaderConn) Receive() (kmsg.Response, error) {
	select {
	case resp := <-c.responses:
		return resp, nil
	case <-c.closed:
		return nil, context.Canceled
	}
}

func (*fakeLeaderConn) Close() error { return nil }

func TestWhereANewReplicaBegins(t *testing.T) {
	t.Parallel()
	type world struct {
		leader        fakeLeader
		tier          fakeTier
		broker, topic map[string]string
		isr           []metadata.BrokerID
		justFailed    *time.Time
	}
	for name, c := range map[string]struct {
		want   int64
		change func(*world)
	}{
		"tiered":                     {100, func(*world) {}},
		"one request fails":          {100, func(w *world) { w.tier.failures.Store(1) }},
		"the leader is late":         {100, func(w *world) { w.leader.refusals.Store(2) }},
		"the bucket is away":         {0, func(w *world) { w.tier.failures.Store(1000) }},
		"it was away just now":       {0, func(w *world) { w.justFailed = new(time.Now().Add(time.Hour)) }},
		"it was away long ago":       {100, func(w *world) { w.justFailed = new(time.Now().Add(-time.Hour)) }},
		"the leader lacks the epoch": {0, func(w *world) { w.leader.epochEnd.LeaderEpoch = 2 }},
		"the leader lost its end":    {0, func(w *world) { w.leader.epochEnd.EndOffset = 99 }},
		"in sync":                    {0, func(w *world) { w.isr = append(w.isr, self) }},
		"compacted":                  {0, func(w *world) { w.topic["cleanup.policy"] = "compact" }},
		"untiered":                   {0, func(w *world) { w.topic["remote.storage.enable"] = "false" }},
		"uploads are off":            {0, func(w *world) { w.topic["remote.log.copy.disable"] = "true" }},

		"switched off": {0, func(w *world) { w.broker["follower.fetch.last.tiered.offset.enable"] = "false" }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := &world{broker: map[string]string{"varve.bucket.url": "file:///bucket"}, topic: map[string]string{},
				isr: []metadata.BrokerID{2}, leader: fakeLeader{fetched: make(chan int64, 1)}}
			w.leader.epochEnd.LeaderEpoch, w.leader.epochEnd.EndOffset = 3, 100
			c.change(w)

			d := openDir(t, t.TempDir())
			defer d.Close()
			m := configured(t, w.broker, Config{Dirs: []*commitlog.Dir{d}, Dialer: &w.leader, Restorer: &w.tier})
			defer m.Close()
			m.tierFailed.Store(w.justFailed)
			id := uuid.New()
			im := image(id, 5, uuid.Nil, func(p *metadata.Partition) {
				p.Leader, p.ISR, p.Replicas, p.Dirs = 2, w.isr, []metadata.BrokerID{2, self}, make([]metadata.DirID, 2)
			})
			im.Topics[id].Configs = w.topic
			im.Brokers = map[metadata.BrokerID]*metadata.Broker{2: {ID: 2}}
			m.Apply(im)
			eventually(t, "a fetch", func() bool { return len(w.leader.fetched) > 0 })
			if got := <-w.leader.fetched; got != c.want {
				t.Errorf("the first fetch is from %d, want %d", got, c.want)
			}
		})
	}
}
