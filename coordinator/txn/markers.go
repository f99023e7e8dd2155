package txn

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/coordinator"
	"varve/internal/base/wait"
	"varve/internal/protocol"
	"varve/internal/replication/bucketpath"
	"varve/metadata"
)

const (
	// leastMarkerPause and mostMarkerPause bound the pause after which markers are sent again if a
	// broker did not take them. It doubles each time.
	leastMarkerPause = 10 * time.Millisecond
	mostMarkerPause  = time.Second

	// markerTimeout bounds one request for markers, in case the broker does not answer.
	markerTimeout = 30 * time.Second

	// maxMarkerRequests bounds the requests on one route at a time. If there were only one, the
	// markers of a producer would wait until those of other producers are durable, and so would its
	// next transaction. Markers that come while maxMarkerRequests requests are under way share the
	// next one.
	maxMarkerRequests = 4
)

// An order is a decision on its way to the participants that one broker leads.
type order struct {
	decision metadata.Decision // whose Left are the partitions of this order
	shard    *coordinator.Shard[event]
	id       string
	number   commitlog.MarkerOrder
	commit   []byte        // its description; nil: none
	pause    time.Duration // before the last attempt; 0: there was none
}

// A route is how orders travel to a broker. Those that come again have one of their own: they may
// wait for an in-sync replica that is gone, and would hold up the markers of healthy partitions. So have
// those that wait for the bucket.
type route struct {
	broker           metadata.BrokerID
	again, viaBucket bool
}

// postman brings markers to the leaders: all that wait for one route in one request.
type postman struct {
	c       *Coordinator
	process uint64        // tells the orders of this process from those of others
	orders  atomic.Uint64 // how many there were
	mu      struct {
		sync.Mutex
		waiting map[route][]order
		busy    map[route]int // requests under way

		leaderless []order // for partitions without a leader, until the metadata changes
		closed     bool    // no more work is started
	}
}

func newPostman(c *Coordinator) *postman {
	p := &postman{c: c, process: rand.Uint64()}
	p.mu.waiting = map[route][]order{}
	p.mu.busy = map[route]int{}
	return p
}

func (e deliver) carryOut(c *Coordinator, s *coordinator.Shard[event], id string) {
	number := commitlog.MarkerOrder{Coordinator: c.postman.process, Number: c.postman.orders.Add(1)}
	c.postman.send(order{decision: e.Decision, shard: s, id: id, number: number, commit: c.describer.take(e.Decision)})
}

// send hands an order to the leaders of its partitions. Those that no longer exist need no marker.
func (p *postman) send(o order) {
	gone, deleted := p.enqueue(o)
	if len(gone) > 0 {
		o.shard.Tell(o.id, delivered{o.decision.Producer, gone})
	}
	if len(deleted) > 0 {
		o.shard.Tell(o.id, inDeletedTopics{deleted})
	}
}

// enqueue splits an order by the leaders of its partitions, and returns those that do not exist.
// deleted are those of topics that can be restored, which get their markers.
func (p *postman) enqueue(o order) (gone, deleted []metadata.TopicPartition) {
	p.mu.Lock()
	defer p.mu.Unlock()

	// A partition without a leader in this image may get one at any time. As the image is read
	// under the lock, imageChanged comes later then, and finds the order.
	image := p.c.cfg.Image()
	byLeader := map[metadata.BrokerID][]metadata.TopicPartition{}
	for _, tp := range o.decision.Left {
		partition := image.Partition(tp)
		if partition == nil {
			gone = append(gone, tp)
			continue
		}
		if !image.Topics[tp.TopicID].IsVisible() {
			deleted = append(deleted, tp)
		}
		byLeader[partition.Leader] = append(byLeader[partition.Leader], tp)
	}

	for leader, partitions := range byLeader {
		part := o
		part.decision.Left = partitions

		// imageChanged sends these again when the partitions may have a leader.
		if leader == metadata.NoBroker {
			p.mu.leaderless = append(p.mu.leaderless, part)
			continue
		}

		viaBucket := func(tp metadata.TopicPartition) bool { return bucketpath.Uses(image, tp) }
		to := route{leader, o.pause > 0, slices.ContainsFunc(partitions, viaBucket)}
		p.mu.waiting[to] = append(p.mu.waiting[to], part)

		// If enough requests are under way, none is started here. When the next of them ends, its
		// goroutine sends another request, which takes this order along.
		if p.mu.busy[to] < maxMarkerRequests && !p.mu.closed {
			p.mu.busy[to]++
			p.c.work.Go(func() { p.deliverAll(to) })
		}
	}
	return gone, deleted
}

// imageChanged sends the orders again whose partitions had no leader.
func (p *postman) imageChanged() {
	p.mu.Lock()
	orders := p.mu.leaderless
	p.mu.leaderless = nil
	p.mu.Unlock()

	for _, o := range orders {
		p.send(o)
	}
}

// deliverAll sends one request after the other on a route until nothing waits for it.
func (p *postman) deliverAll(to route) {
	for {
		p.mu.Lock()
		orders := p.mu.waiting[to]
		delete(p.mu.waiting, to)
		if len(orders) == 0 {
			// send looks at busy under the same lock, so no order is left lying.
			p.mu.busy[to]--
			p.mu.Unlock()
			return
		}
		p.mu.Unlock()
		p.deliver(to, orders)
	}
}

// deliver sends one request with all orders. It tells the machines which partitions have their
// markers, and has the others sent again.
func (p *postman) deliver(to route, orders []order) {
	ctx, cancel := context.WithTimeout(p.c.ctx, markerTimeout)
	defer cancel()
	image := p.c.cfg.Image()

	peers := p.c.cfg.Peers
	if to.again {
		peers = p.c.cfg.SlowPeers
	} else if to.viaBucket {
		peers = p.c.cfg.BucketPeers
	}

	// Answers come in the order of the markers.
	var answers []kmsg.WriteTxnMarkersResponseMarker
	resp, err := peers.Ask(ctx, to.broker, markerRequest(image, orders))
	if err == nil {
		answers = resp.(*kmsg.WriteTxnMarkersResponse).Markers
	}

	// Without an answer for each marker none counts as written, and all are sent again.
	if len(answers) != len(orders) {
		answers = make([]kmsg.WriteTxnMarkersResponseMarker, len(orders))
	}

	for i, o := range orders {
		var done, left []metadata.TopicPartition
		for _, tp := range o.decision.Left {
			topic := image.Topics[tp.TopicID]
			if topic != nil && settled(codeOf(answers[i], topic.Name, tp.Partition)) {
				done = append(done, tp)
			} else {
				left = append(left, tp)
			}
		}

		if len(done) > 0 {
			o.shard.Tell(o.id, delivered{o.decision.Producer, done})
		}
		if len(left) > 0 {
			o.decision.Left = left
			p.sendAgain(o)
		}
	}
}

// sendAgain sends an order once more after a while, as the leader may just be changing. If the
// shard is lost by then, it sends nothing.
func (p *postman) sendAgain(o order) {
	o.pause = min(max(2*o.pause, leastMarkerPause), mostMarkerPause)

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return
	}

	p.c.work.Go(func() {
		if wait.Sleep(o.shard.Context(), o.pause) {
			p.send(o)
		}
	})
}

// close ends the postman: it starts no more work. What is on its way goes on.
func (p *postman) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.closed = true
}

// markerRequest asks for the markers of all orders. Markers that fence are those of version 2 of
// transactions (KIP-890): they end only what has an earlier epoch than their own.
func markerRequest(image *metadata.Image, orders []order) *kmsg.WriteTxnMarkersRequest {
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	req.SetVersion(2)
	for _, o := range orders {
		m := kmsg.NewWriteTxnMarkersRequestMarker()
		m.ProducerID = o.decision.Producer.ID
		m.ProducerEpoch = o.decision.Producer.Epoch
		m.Committed = o.decision.Commit
		m.CoordinatorEpoch = o.shard.Epoch
		if o.decision.Fences {
			m.TransactionVersion = 2
		}
		m.Topics = markerTopics(image, o.decision.Left)
		NumberOrder(&m.UnknownTags, o.number)
		if o.commit != nil {
			protocol.Commit.Set(&m.UnknownTags, o.commit)
		} else if o.decision.Time != 0 {
			_ = protocol.MarkerTime.SetJSON(&m.UnknownTags, o.decision.Time) // a number cannot fail
		}
		req.Markers = append(req.Markers, m)
	}
	return req
}

func markerTopics(image *metadata.Image,
	partitions []metadata.TopicPartition) []kmsg.WriteTxnMarkersRequestMarkerTopic {
	var topics []kmsg.WriteTxnMarkersRequestMarkerTopic
	for _, tp := range partitions {
		topic := image.Topics[tp.TopicID]
		if topic == nil {
			continue // deleted just now: the next attempt notices
		}

		at := slices.IndexFunc(topics,
			func(t kmsg.WriteTxnMarkersRequestMarkerTopic) bool { return t.Topic == topic.Name })
		if at < 0 {
			at = len(topics)
			t := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
			t.Topic = topic.Name
			identify(&t.UnknownTags, topic.ID)
			topics = append(topics, t)
		}

		topics[at].Partitions = append(topics[at].Partitions, tp.Partition)
	}
	return topics
}

// codeOf returns the error code of a partition in the answer to one marker.
func codeOf(answer kmsg.WriteTxnMarkersResponseMarker, topic string, partition int32) int16 {
	for _, t := range answer.Topics {
		if t.Topic != topic {
			continue
		}
		for _, p := range t.Partitions {
			if p.Partition == partition {
				return p.ErrorCode
			}
		}
	}
	return kerr.UnknownServerError.Code
}

// settled returns true if a partition needs the marker no more. Either it has it, or its log has
// seen a later epoch of the producer or of the coordinator: the markers of that later epoch end
// whatever is open.
func settled(code int16) bool {
	return code == 0 || code == kerr.InvalidProducerEpoch.Code || code == kerr.TransactionCoordinatorFenced.Code
}
