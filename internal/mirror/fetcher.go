package mirror

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/wait"
	"varve/internal/client/kafkasource"
)

const (
	fetchWait                    = 200 * time.Millisecond
	minFetchBytes, maxFetchBytes = 128 << 10, 8 << 20
	recheckNear                  = 5 * time.Minute // the leader may recommend another replica by then
)

// A fetcher copies from one broker of a source, in one fetch session (KIP-227).
type fetcher struct {
	*linkCopier
	id               int32
	session, counter int32
	sent             map[*cursor]sentPosition
	redirected       time.Time
}

type sentPosition struct {
	offset int64
	source *kafkasource.Partition
}

// run returns when the fetcher has no partitions.
func (f *fetcher) run(ctx context.Context) {
	for f.redirected = time.Now(); ctx.Err() == nil; {
		broker := f.client.Load().Broker(int(f.id))
		var unchecked, due []*cursor
		own, maxWait, now := f.ownedBy(f.id), fetchWait, time.Now()
		recheck := now.Sub(f.redirected) > recheckNear
		for _, c := range own {
			switch {
			case !c.checked:
				unchecked = append(unchecked, c)
			case recheck && c.source.Leader != f.id:
				c.redirect(c.source.Leader)
				f.redirected = now
			case c.settle(now):
				due = append(due, c)
			case !c.Stopped:
				maxWait = fetchWait / 10
			}
		}
		switch {
		case len(own) == 0:
			return
		case len(unchecked) > 0:
			check(ctx, broker, unchecked)
		case len(due) == 0:
			wait.Sleep(ctx, maxWait)
		}
		if len(due) > 0 {
			f.fetch(ctx, broker, due, maxWait)
		}
	}
}

func (c *cursor) redirect(broker int32) {
	c.near = broker
	c.owner.Store(unassigned)
}

// check asks the source's leader where its logs are, and whether they have the history of the checkpoints.
func check(ctx context.Context, leader kmsg.Requestor, all []*cursor) {
	var partitions []*kafkasource.Partition
	for _, c := range all {
		partitions = append(partitions, c.source)
	}
	_ = kafkasource.UpdateBounds(ctx, leader, partitions) // each has its Err
	copies := map[*kafkasource.Partition]kafkasource.Position{}
	for _, c := range all {
		if c.source.Err = c.begin(time.Now()); c.source.Err == nil && c.isActive() &&
			min(c.copied.Epoch, c.source.Epoch) >= 0 && c.copied.End > c.source.Start {
			copies[c.source] = c.copied
		}
	}
	answers := kafkasource.StillHas(ctx, leader, copies)
	for _, c := range all {
		if same, asked := answers[c.source]; asked && !same {
			c.release(diverged("the source was truncated below offset %d", c.copied.End))
		} else if c.source.Err != nil || !c.isActive() {
			c.commit(c.partition.Offsets().HighWatermark)
			c.release(c.source.Err)
		} else {
			c.checked = true
		}
	}
}

// request names the partitions of which the session has another position.
func (f *fetcher) request(due []*cursor, maxBytes int64) *kmsg.FetchRequest {
	now := make(map[*cursor]sentPosition, len(due))
	for _, c := range due {
		now[c] = sentPosition{c.next, c.source}
	}
	for c, sent := range f.sent {
		if now[c].source != sent.source || f.session == 0 { // a new session is simpler than forgetting
			f.counter, f.sent = 0, nil
			break
		}
	}

	req := kmsg.NewPtrFetchRequest()
	req.SessionID, req.SessionEpoch, req.Rack = f.session, f.counter, f.cfg.Broker().Rack
	req.MinBytes, req.MaxBytes = int32(min(maxBytes, minFetchBytes)), int32(maxBytes)
	places := map[string]int{}
	for c, at := range now { // in random order, since the first ones may fill the response
		if f.sent[c] == at {
			continue
		}
		t := at.source.Topic
		if _, known := places[t.Name]; !known {
			places[t.Name] = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: t.Name, TopicID: t.ID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.FetchOffset = at.source.Number, at.source.Epoch, at.offset
		p.PartitionMaxBytes = maxFetchBytes
		req.Topics[places[t.Name]].Partitions = append(req.Topics[places[t.Name]].Partitions, p)
	}
	f.sent = now
	return req
}

func (f *fetcher) fetch(ctx context.Context, broker kmsg.Requestor, due []*cursor, maxWait time.Duration) {
	pool := f.cfg.Memory
	reserved := min(max(pool.Limit()/f.fetchers.Load(), minFetchBytes), int64(f.rate.Burst()))
	if pool.Acquire(ctx, reserved) != nil {
		return
	}
	req, asked := f.request(due, reserved), time.Now()
	req.MaxWaitMillis = int32(maxWait.Milliseconds())
	resp, err := req.RequestWith(ctx, broker)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		pool.Release(reserved)
		f.session, f.counter, f.sent = 0, 0, nil
		for _, c := range due {
			c.release(fmt.Errorf("fetching from broker %d of the source: %w", f.id, err))
		}
		return
	}
	f.session, f.counter = resp.SessionID, f.counter%math.MaxInt32+1

	type key struct {
		name      string
		id        uuid.UUID
		partition int32
	}
	answers, bytes := map[key]*kmsg.FetchResponseTopicPartition{}, 0
	for _, t := range resp.Topics {
		for i, p := range t.Partitions {
			answers[key{t.Topic, t.TopicID, p.Partition}], bytes = &t.Partitions[i], bytes+len(p.RecordBatches)
		}
	}
	excess := max(int64(bytes)-reserved, 0) // a first batch comes whatever its size
	pool.Charge(excess)
	for _, c := range due {
		t, n := c.source.Topic, c.source.Number
		answer := cmp.Or(answers[key{"", t.ID, n}], answers[key{t.Name, uuid.Nil, n}])
		if answer != nil {
			c.apply(ctx, broker, answer, asked)
		} else if resp.ThrottleMillis == 0 { // nothing has changed
			c.observe(c.SourceStart, c.SourceEnd, asked)
			c.Fetching = true
		}
	}
	pool.Release(reserved + excess)
	for ; bytes > 0; bytes -= f.rate.Burst() {
		_ = f.rate.WaitN(ctx, min(bytes, f.rate.Burst())) // fails only when ctx ends
	}
}

func (c *cursor) apply(ctx context.Context, broker kmsg.Requestor, answer *kmsg.FetchResponseTopicPartition,
	asked time.Time) {
	if err := kerr.ErrorForCode(answer.ErrorCode); err != nil {
		c.release(fmt.Errorf("fetching offset %d: %w", c.next, err))
		return
	} else if answer.PreferredReadReplica >= 0 {
		c.redirect(answer.PreferredReadReplica)
		return
	}
	c.observe(max(answer.LogStartOffset, c.SourceStart), answer.HighWatermark, asked)
	c.Fetching = true

	end := c.end
	if err := c.take(ctx, broker, answer.RecordBatches, time.Now()); err != nil {
		c.release(err)
	} else if c.end > end || c.next >= c.SourceEnd {
		c.Problem, c.backoff = "", 0
	}
}
