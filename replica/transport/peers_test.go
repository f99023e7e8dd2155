package transport

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/replica"
)

// lines is a network whose first connection is lost without a sign: what is sent goes nowhere.
type lines struct{ dialed int }

func (n *lines) Dial(context.Context, *metadata.Broker, string) (replica.Conn, error) {
	n.dialed++
	return &wire{lost: n.dialed == 1, answers: make(chan kmsg.Response, 10), closed: make(chan struct{})}, nil
}

type wire struct {
	lost    bool
	answers chan kmsg.Response
	closed  chan struct{}
}

func (w *wire) Send(req kmsg.Request) error {
	if !w.lost {
		w.answers <- req.ResponseKind()
	}
	return nil
}

func (w *wire) Receive() (kmsg.Response, error) {
	select {
	case resp := <-w.answers:
		return resp, nil
	case <-w.closed:
		return nil, errors.New("closed")
	}
}

func (w *wire) Close() error {
	select {
	case <-w.closed:
	default:
		close(w.closed)
	}
	return nil
}

// reusingWire has the records of all its answers in one buffer, as a real connection has in two.
type reusingWire struct {
	wire
	buffer [1]byte
}

func (w *reusingWire) Dial(context.Context, *metadata.Broker, string) (replica.Conn, error) {
	return w, nil
}

func (w *reusingWire) Receive() (kmsg.Response, error) {
	resp, err := w.wire.Receive()
	if fetched, ok := resp.(*kmsg.FetchResponse); ok {
		w.buffer[0]++
		fetched.Topics = []kmsg.FetchResponseTopic{{
			Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: w.buffer[:]}}}}
		fetched.UnknownTags.Set(1000, w.buffer[:])
	}
	return resp, err
}

func TestAnAnswerMayBeKept(t *testing.T) {
	t.Parallel()
	im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{2: {ID: 2}}}
	network := &reusingWire{wire: wire{answers: make(chan kmsg.Response, 1), closed: make(chan struct{})}}
	p := NewPeers(network, "test", func() *metadata.Image { return im })
	defer p.Close()

	var all []*kmsg.FetchResponse
	for range 3 {
		resp, err := p.Ask(t.Context(), 2, &kmsg.FetchRequest{Version: 12})
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, resp.(*kmsg.FetchResponse))
	}
	for i, resp := range all {
		var tag []byte
		resp.UnknownTags.Each(func(_ uint32, value []byte) { tag = value })
		want := string(rune(i + 1))
		if records := resp.Topics[0].Partitions[0].RecordBatches; string(records) != want || string(tag) != want {
			t.Errorf("answer %d has the records %v and the tag %v", i+1, records, tag)
		}
	}
}

// TestALostConnectionIsReplaced: when a firewall has forgotten a connection between two brokers,
// transactions stand still for some seconds, and not until TCP gives up.
func TestALostConnectionIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{2: {ID: 2}}}
		network := &lines{}
		p := NewPeers(network, "test", func() *metadata.Image { return im })
		defer p.Close()
		ask := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := p.Ask(ctx, 2, kmsg.NewPtrWriteTxnMarkersRequest())
			return err
		}

		begun := time.Now()
		for ask() != nil {
			if time.Since(begun) > time.Minute {
				t.Fatal("the brokers do not hear each other after a minute")
			}
		}
		time.Sleep(time.Hour) //lint:allow test-sleep in a bubble it is how time passes
		if err := ask(); err != nil || network.dialed != 2 {
			t.Errorf("%v, after %d connections: one that nobody uses is no lost one", err, network.dialed)
		}
	})
}

// TestABrokerThatStandsStillIsAskedInOrder: what it finds when it goes on was sent on one
// connection, so that no repeated marker overtakes the first one.
func TestABrokerThatStandsStillIsAskedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{2: {ID: 2, Fenced: true}}}
		network := &lines{}
		p := NewPeers(network, "test", func() *metadata.Image { return im })
		defer p.Close()
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			if _, err := p.Ask(ctx, 2, kmsg.NewPtrWriteTxnMarkersRequest()); err == nil {
				t.Error("it has answered")
			}
			cancel()
		}
		if network.dialed != 1 {
			t.Errorf("it was asked on %d connections", network.dialed)
		}
	})
}
