package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
)

// A log that cannot go on as it is has to be cut or begun anew. That takes time: the fetcher leaves
// the partition out meanwhile, and goes on with the others. After a leader died there may be many
// such logs. Those that wait for one leader, for the bucket or for the disk hold up only those that
// need the same.

// slots bound how many goroutines do something at a time.
type slots chan struct{}

// newSlots returns slots for logs that the file system makes durable together, or for connections.
func newSlots() slots { return make(slots, 16) }

// inTurn calls f when there is a slot. If x's partition has another leader epoch by then, it
// returns errNotFollowing instead.
func (x *following) inTurn(s slots, f func() error) error {
	select {
	case s <- struct{}{}:
		defer func() { <-s }()
	case <-x.p.manager.ctx.Done():
		return x.p.manager.ctx.Err()
	}
	if !x.p.followsIn(x.epoch) {
		return errNotFollowing
	}
	return f()
}

// truncate cuts a log that went on differently than its leader's, and has it asked for again.
func (f *fetcher) truncate(x *following, told commitlog.EpochEntry) {
	err := x.inTurn(f.m.rewriting, func() error { return x.p.diverge(x.epoch, told) })
	if err == nil || f.scheduleRetry(x, err) {
		f.post(x.p.key, x)
	}
}

// scheduleRetry has x tried again after a pause, because its log could not do what its leader said.
// It returns false if that would be in vain: the partition follows that leader no more, or its log
// directory has failed.
func (f *fetcher) scheduleRetry(x *following, err error) (scheduled bool) {
	if errors.Is(err, errNotFollowing) || x.p.failWithDir(err) || f.m.ctx.Err() != nil {
		return false
	}

	f.m.cfg.Logger.Warn("a replica did not take what its leader says, will be tried again", "topic", x.p.topic,
		"partition", x.p.key.Partition, "leader", f.id.leader, "error", err)
	x.retryLater(time.Now())
	return true
}

// restart finds out how x's log goes on if the leader does not have its end, and has it asked for
// again.
func (f *fetcher) restart(x *following) {
	var e edges
	err := x.inTurn(f.asking, func() (err error) {
		e, err = f.leaderEdges(f.m.ctx, x)
		return err
	})
	if err == nil {
		err = x.bootstrap(e)
	}
	if err == nil && x.maySkipTiered() {
		f.skipTiered(x)
	}

	if errors.Is(err, errNotFollowing) || f.m.ctx.Err() != nil {
		return
	}
	if err != nil {
		f.m.cfg.Logger.Warn("a replica could not be begun anew, will be tried again", "topic", x.p.topic, "partition",
			x.p.key.Partition, "leader", f.id.leader, "error", err)
	}
	x.retryLater(time.Now()) // also without an error: the leader may refuse the new end at once, too
	if x.p.followsIn(x.epoch) {
		f.post(x.p.key, x)
	}
}

// bootstrap begins a follower's log anew at the leader's local log start. If a segment in the
// bucket reaches beyond that offset, the log begins at the end of that segment: producer state and
// leader epochs are stored for each segment. Older records are in the bucket, or were deleted. A
// log that only reaches beyond the leader's is cut.
func (x *following) bootstrap(e edges) error {
	m := x.p.manager
	run := &errands{m: m, p: x.p}
	for next := event(edgesEvent{x.epoch, e}); next != nil; {
		var todo []errand
		err := x.inTurn(m.rewriting, func() (err error) {
			todo, err = x.p.stepWhileFollowing(x.epoch, func(*commitlog.Log) event { return next })
			return err
		})

		next = nil
		if err != nil {
			return err
		}
		for _, ask := range todo { // there is one at most, which asks the bucket
			if err := x.inTurn(m.restoring, func() error { next = ask.by(run); return run.err }); err != nil {
				return err
			}
		}
	}
	return nil
}

// edges are where a leader's log and its local log begin, and where it ends.
type edges struct{ start, localStart, end int64 }

// The special timestamps of ListOffsets that one broker asks another one for.
const (
	latest        = -1
	earliest      = -2
	earliestLocal = -4
)

// leaderEdges asks x's leader for its edges.
func (f *fetcher) leaderEdges(ctx context.Context, x *following) (e edges, err error) {
	found, err := f.m.askOffsets(ctx, f.id.leader, x.p, x.epoch, earliest, earliestLocal, latest)
	if err != nil {
		return e, err
	}
	return edges{start: found[0], localStart: found[1], end: found[2]}, nil
}

// askOffsets asks broker id for offsets of p in leader epoch epoch, one for each special timestamp.
// It gives up after replica.socket.timeout.ms: the broker may have fallen silent.
func (m *Manager) askOffsets(ctx context.Context, id metadata.BrokerID, p *Partition, epoch int32,
	timestamps ...int64) (offsets []int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Broker().ReplicaSocketTimeout)
	defer cancel()
	err = m.converse(ctx, id, func(conn Conn) error {
		for _, timestamp := range timestamps {
			offset, err := askOffset(conn, p, epoch, timestamp)
			if err != nil {
				return errors.Join(err, ctx.Err())
			}
			offsets = append(offsets, offset)
		}
		return nil
	})
	return offsets, err
}

// converse calls talk with a connection of its own to broker id, which ends with ctx.
func (m *Manager) converse(ctx context.Context, id metadata.BrokerID, talk func(Conn) error) error {
	b := m.image.Load().Brokers[id]
	if b == nil || m.cfg.Dialer == nil {
		return fmt.Errorf("broker %d is not registered", id)
	}
	conn, err := m.cfg.Dialer.Dial(ctx, b, fmt.Sprintf("broker-%d-bootstrap", m.cfg.Self))
	if err != nil {
		return err
	}
	defer conn.Close()

	// The end of ctx does not wake a Receive that waits, but a closed connection does.
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	return talk(conn)
}

func askOffset(conn Conn, p *Partition, epoch int32, timestamp int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()

	// Version 8 of ListOffsets is the first with the start of the local log (KIP-405).
	req.Version = 8
	req.ReplicaID = int32(p.manager.cfg.Self)
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = p.topic

	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Partition = p.key.Partition

	// Offsets of another leader epoch may be those of another history. With the epoch
	// given, the other broker refuses to tell them.
	rp.CurrentLeaderEpoch = epoch
	rp.Timestamp = timestamp
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)

	if err := conn.Send(req); err != nil {
		return 0, err
	}
	answer, err := conn.Receive()
	if err != nil {
		return 0, err
	}

	resp, ok := answer.(*kmsg.ListOffsetsResponse)
	if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, kafkaerr.New(kerr.UnknownServerError, "answer to ListOffsets: %+v", answer)
	}
	return resp.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
