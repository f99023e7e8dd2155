package server

import (
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
	"varve/replica"
)

// An ackRig has the topics "alone", with one replica, and "copied", with two. Broker 1 leads both.
type ackRig struct {
	*miniature
	t      *testing.T
	leader *miniBroker
	alone  *replica.Partition
}

func newAckRig(t *testing.T) ackRig {
	t.Parallel()
	m := newMiniature(t, 2, map[string]string{"replica.lag.time.max.ms": "600000"})
	alone := m.leader(m.create("alone", 1, nil, 1), 0)
	copied := m.leader(m.create("copied", 1, nil, 1, 2), 0)
	acked(t, copied, produce(t, copied, "the follower fetches"))
	return ackRig{m, t, m.nodes[1], alone}
}

// holdDisk keeps the syncs of a broker from ending.
func (r ackRig) holdDisk(n *miniBroker) (release func()) {
	n.disk.Lock()
	release = sync.OnceFunc(n.disk.Unlock)
	r.t.Cleanup(release)
	return release
}

// produceTo returns a request with a record for each topic, which does not time out during a test.
func produceTo(topics ...string) *kmsg.ProduceRequest {
	req := produceOf("", 0)
	req.TimeoutMillis = int32(time.Hour.Milliseconds())
	req.Topics = nil
	for _, topic := range topics {
		batch := record.NewBuilder().Add(time.Now().UnixMilli(), nil, []byte("v")).Build()
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: topic,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}})
	}
	return req
}

// connOf returns the broker's side of a connection.
func (r ackRig) connOf(p *peer) (found *conn) {
	ask[*kmsg.ApiVersionsResponse](p, named(), 3)
	all := &r.leader.server.connections
	all.mu.Lock()
	defer all.mu.Unlock()
	for c := range all.all {
		if c.nc.RemoteAddr().String() == p.conn.LocalAddr().String() {
			found = c
		}
	}
	return found
}

func (r ackRig) awaitParked(count int) {
	r.t.Helper()
	eventually(r.t, "the requests that wait", func() bool { return r.leader.parts.Waiters().Len() == count })
}

// wantCodes receives the response to a request of produceTo, with these errors.
func (p *peer) wantCodes(corr int32, want ...error) {
	p.t.Helper()
	for i, topic := range p.receive(produceTo(), corr).(*kmsg.ProduceResponse).Topics {
		if got := kerr.ErrorForCode(topic.Partitions[0].ErrorCode); !errors.Is(got, want[i]) {
			p.t.Fatalf("request %d, topic %d: %v, want %v", corr, i, got, want[i])
		}
	}
}

func (p *peer) wantSilence() {
	p.t.Helper()
	_ = p.conn.SetReadDeadline(time.Now().Add(20 * time.Millisecond))
	if n, err := p.conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("got %d bytes: %v", n, err)
	}
	_ = p.conn.SetReadDeadline(time.Now().Add(testTimeout))
}

func TestNoResponseLeavesBeforeItsSync(t *testing.T) {
	r := newAckRig(t)
	release := r.holdDisk(r.leader)
	p := dial(t, r.addr(1))
	req := produceTo("alone")
	all := p.send(req)
	req.Acks = 1
	one := p.send(req)
	r.awaitParked(2)

	// A touch is no sync.
	r.leader.parts.Waiters().Batch(func() { r.leader.parts.Waiters().Touch(r.alone.Key()) })
	p.wantSilence()

	release()
	p.wantCodes(all, nil)
	p.wantCodes(one, nil)
}

func TestAcknowledgementsLeaveInOrder(t *testing.T) {
	r := newAckRig(t)
	release := r.holdDisk(r.nodes[2])
	p := dial(t, r.addr(1))
	first := p.send(produceTo("alone", "copied"))
	second := p.send(produceTo("alone"))
	other := p.send(named())
	last := p.send(produceTo("alone"))
	acked(t, r.alone, 3)
	r.awaitParked(1)
	p.wantSilence()

	release()
	p.wantCodes(first, nil, nil)
	p.wantCodes(second, nil)
	p.receive(named(), other)
	p.wantCodes(last, nil)
}

func TestOnlyWhatIsNotAcknowledgedTimesOut(t *testing.T) {
	r := newAckRig(t)
	r.holdDisk(r.nodes[2])
	p := dial(t, r.addr(1))
	req := produceTo("copied", "alone")
	req.TimeoutMillis = 5000 // ample for the sync of the other topic
	p.wantCodes(p.send(req), kerr.RequestTimedOut, nil)
}

// stall returns a client that has sent so many requests without reading that the broker cannot write to it.
func (r ackRig) stall(requests int) *peer {
	p := dial(r.t, r.addr(1))
	c := r.connOf(p)
	_ = c.nc.(*net.TCPConn).SetWriteBuffer(32 << 10)

	req := produceTo("alone", strings.Repeat("x", 3000)) // the response repeats the name
	var frames []byte
	for i := range int32(requests) {
		frames = append(frames, encode(req, i)...)
	}
	go func() { _, _ = p.conn.Write(frames) }()

	eventually(r.t, "the connection to stall", func() bool {
		c.answers.mu.Lock()
		defer c.answers.mu.Unlock()
		return c.answers.mu.count == maxInFlight && c.answers.mu.writing && c.answers.mu.tail != nil &&
			c.answers.mu.tail.ready
	})
	return p
}

func TestAStalledSocketDelaysNobodyElse(t *testing.T) {
	const requests = 1000
	r := newAckRig(t)
	stalled := r.stall(requests)

	other := dial(t, r.addr(1))
	other.wantCodes(other.send(produceTo("alone", "copied")), nil, nil)
	for i := range int32(requests) {
		stalled.wantCodes(i, nil, kerr.UnknownTopicOrPartition)
	}
}

func TestAStalledSocketThatClosesEndsItsRequests(t *testing.T) {
	r := newAckRig(t)
	stalled := r.stall(1000)
	count := func() int {
		all := &r.leader.server.connections
		all.mu.Lock()
		defer all.mu.Unlock()
		return len(all.all)
	}
	before := count()
	stalled.conn.Close()
	eventually(t, "the connection to end", func() bool { return count() < before })
	r.awaitParked(0)
}

func TestAFailedDiskEndsEveryWaitingRequest(t *testing.T) {
	r := newAckRig(t)
	release := r.holdDisk(r.leader)
	peers := []*peer{dial(t, r.addr(1)), dial(t, r.addr(1))}
	for _, p := range peers {
		p.send(produceTo("alone"))
		p.send(produceTo("copied", "alone"))
	}
	r.awaitParked(4)

	r.leader.syncFailure.Store(new(error(syscall.EIO)))
	release()
	for _, p := range peers {
		p.wantCodes(1, kerr.KafkaStorageError)
		p.wantCodes(2, kerr.KafkaStorageError, kerr.KafkaStorageError)
	}
}

func TestAShutdownEndsEveryWaitingRequest(t *testing.T) {
	r := newAckRig(t)
	patient, cutOff := dial(t, r.addr(1)), dial(t, r.addr(1))
	conns := []*conn{r.connOf(patient), r.connOf(cutOff)}
	release := r.holdDisk(r.leader)
	corr := patient.send(produceTo("alone"))
	cutOff.send(produceTo("alone"))
	r.awaitParked(2)

	// These are the two steps of Serve.
	for _, c := range conns {
		c.stop()
	}
	conns[1].kill()
	cutOff.closed()
	r.awaitParked(1)

	release()
	patient.wantCodes(corr, nil)
	patient.closed()
}
