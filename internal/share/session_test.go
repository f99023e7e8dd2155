package share

import (
	"context"
	"fmt"
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

func TestSessionEpochs(t *testing.T) {
	simulate(t, func(h *harness) {
		next := func(epoch int32) error {
			_, err := h.m.ContinueSession(Member{"g", "a"}, epoch, h.tp[1:], h.tp[:1])
			return err
		}
		h.is(next(FinalEpoch), kerr.ShareSessionNotFound)
		a := h.join("a", 1)
		poll := h.poll(a, 1)
		for _, wrong := range []int32{InitialEpoch, 2, -2} {
			h.is(next(wrong), kerr.InvalidShareSessionEpoch)
		}
		h.equal(ready(poll), "waits")
		h.is(next(1), nil)
		h.equal(ready(poll), "")
		h.equal(a.Partitions(), h.tp[1:])

		a.mu.epoch = math.MaxInt32
		h.is(next(math.MaxInt32), nil)
		h.is(next(1), nil)

		poll = h.poll(a, 1)
		h.m.CloseSession(a)
		h.equal(ready(poll), "")
		h.is(next(2), kerr.ShareSessionNotFound)
	})
}

func TestSessionEndsWithItsConnection(t *testing.T) {
	simulate(t, func(h *harness) {
		connect := func() (*Session, func()) {
			conn, end := context.WithCancel(h.Context())
			s, err := h.m.OpenSession(conn, Member{"g", "a"}, h.tp[:1])
			h.is(err, nil)
			return s, end
		}
		h.produce(0, 1)
		a, endFirst := connect()
		h.fetch(a, 1)
		b := h.join("b", 1)
		poll := h.poll(b, 1)
		_, endSecond := connect()
		endFirst()
		h.equal(ready(poll), "waits")
		endSecond()
		h.equal(ready(poll), "0:0-0*2@[0]")

		h.produce(0, 1)
		h.equal(h.fetch(a, 1), "")
		h.m.Drain()
		h.m.CloseSession(b)
		h.equal(h.row().Ranges[0].DeliveryCount, 1)
	})
}

func TestSessionLimits(t *testing.T) {
	simulate(t, func(h *harness) {
		for i := range h.m.cfg.MaxSessions() {
			h.join(fmt.Sprint(i), 1)
		}
		_, err := h.m.OpenSession(h.Context(), Member{"g", "a"}, nil)
		h.is(err, errSessionLimit)
		again := h.join("0", 1)

		many := make([]metadata.TopicPartition, 70_000)
		for i := range many {
			many[i].Partition = int32(i)
		}
		_, err = h.m.ContinueSession(again.Member, 1, many, nil)
		h.is(err, errSessionMemory)
		_, err = h.m.OpenSession(h.Context(), again.Member, many)
		h.is(err, errSessionMemory)
		h.join("a", 1)
	})
}
