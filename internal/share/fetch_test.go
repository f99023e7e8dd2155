package share

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog/record"
	"varve/internal/share/delivery"
)

func TestOnlyAcquiredBatchesAreSent(t *testing.T) {
	simulate(t, func(h *harness) {
		h.produce(0, 2, 2, 2, 2, 2)
		a, b := h.join("a", 1), h.join("b", 1)
		h.equal(h.fetch(a, 5), "0:0-5*1@[0 2 4]")
		h.is(h.ack(b, 0, 0, delivery.Accept), kerr.InvalidRecordState)
		h.is(h.ack(a, 0, 6, delivery.Accept), kerr.InvalidRequest)
		h.is(h.ack(a, 1, 1, delivery.Release), nil)
		h.is(h.ack(a, 5, 5, delivery.Release), nil)
		h.equal(h.fetch(b, 3, func(r *FetchRequest) { r.RecordLimit = true }), "0:1-1*2,5-5*2,6-6*1@[0 4 6]")
	})
}

func TestWaitersAreServedInOrder(t *testing.T) {
	simulate(t, func(h *harness) {
		var polls []chan string
		for i := range 10 {
			polls = append(polls, h.poll(h.join(fmt.Sprint(i), 1), 1))
		}
		h.produce(0, 1)
		h.equal(h.replica(0).Traffic().Fetches.Load(), 1)
		h.produce(0, slices.Repeat([]int{1}, 9)...)
		for i, poll := range polls {
			h.equal(ready(poll), fmt.Sprintf("0:%d-%d*1@[%d]", i, i, i))
		}
		h.equal(h.replica(0).Traffic().Fetches.Load(), 10)
	})
}

func TestFullWindowAndLockTimeout(t *testing.T) {
	simulate(t, func(h *harness) {
		h.with(func() { h.settings.MaxRecordLocks = 2 })
		h.produce(0, 2, 2)
		a, b := h.join("a", 1), h.join("b", 1)
		h.equal(h.fetch(a, 9), "0:0-1*1@[0]")
		poll := h.poll(b, 9)
		h.equal(ready(poll), "waits")
		h.is(h.ack(a, 0, 1, delivery.Accept), nil)
		h.equal(h.row().StartOffset, 2)
		h.equal(ready(poll), "0:2-3*1@[2]")

		poll = h.poll(a, 9)
		advance(lockTime)
		h.equal(ready(poll), "0:2-3*2@[2]")
	})
}

func TestMinBytes(t *testing.T) {
	simulate(t, func(h *harness) {
		a := h.join("a", 2)
		atLeast := func(r *FetchRequest) { r.MinBytes = 300 }
		poll := h.poll(a, 9, atLeast)
		h.produce(0, 1)
		h.equal(ready(poll), "waits")
		b := h.join("b", 1)
		h.equal(h.fetch(b, 9), "0:0-0*1@[0]") // the waiter is in nobody's way

		h.produce(1, 1)
		h.equal(ready(poll), "waits")
		h.produce(0, 1)
		h.equal(ready(poll), "0:1-1*1@[1] 1:0-0*1@[0]")

		h.produce(0, 1)
		h.equal(<-h.poll(a, 9, atLeast, func(r *FetchRequest) { r.Deadline = time.Now().Add(time.Second) }),
			"0:2-2*1@[2]")
	})
}

func TestMaxBytesAndRotation(t *testing.T) {
	simulate(t, func(h *harness) {
		a := h.join("a", 2)
		h.fetch(a, 1)
		h.produce(0, 1, 1, 1)
		h.produce(1, 1, 1, 1)
		h.equal(h.fetch(a, 9, func(r *FetchRequest) { r.MaxBytes = 1 }), "0:0-0*1@[0]")
		h.equal(h.fetch(a, 9, func(r *FetchRequest) { r.MaxBytes = 200 }), "1:0-0*1@[0]")
		h.equal(h.fetch(a, 9, func(r *FetchRequest) { r.MaxBytes = 400 }), "0:1-1*1@[1] 1:1-1*1@[1]")
	})
}

func TestReadCommitted(t *testing.T) {
	simulate(t, func(h *harness) {
		h.with(func() { h.settings.ReadCommitted = true })
		now := time.Now().UnixMilli()
		transaction := func(sequence int32) record.Batch {
			b := record.NewBuilder()
			b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = 7, 0, sequence, true
			return b.Add(now, nil, nil).Build()
		}
		a := h.join("a", 1)
		h.append(0, transaction(0))
		h.produce(0, 1)
		h.equal(h.fetch(a, 9), "")
		h.append(0, record.NewMarker(7, 0, record.Marker{}, now), transaction(1),
			record.NewMarker(7, 0, record.Marker{Commit: true}, now), transaction(2))
		h.equal(h.fetch(a, 9), "0:1-1*1,3-3*1@[1 3]")
	})
}

// Kafka kept partitions locked around reads from its remote tier, and lacked timeouts (KAFKA-20783, KAFKA-20678).
func TestSlowBucket(t *testing.T) {
	simulate(t, func(h *harness) {
		h.upload(h.produce(0, 1)...)
		h.produce(1, 1)
		h.with(func() { h.pending = make(chan struct{}) })
		a, b := h.join("a", 2), h.join("b", 1)
		h.equal(h.fetch(a, 9), "1:0-0*1@[0]")
		h.equal(<-h.poll(b, 9, func(r *FetchRequest) { r.Deadline = time.Now().Add(time.Second) }), "")

		gone := h.poll(a, 9)
		poll := h.poll(b, 9)
		h.m.CloseSession(a)
		h.equal(ready(gone), "")
		h.pass(2*lockTime + time.Millisecond)
		h.with(func() { close(h.pending); h.pending = nil })
		h.equal(ready(poll), "0:0-0*1@[0]")
		h.pass(lockTime - time.Second)
		h.is(h.ack(b, 0, 0, delivery.Accept), nil)
	})
}

func TestFailingBucket(t *testing.T) {
	simulate(t, func(h *harness) {
		h.upload(h.produce(0, 1)...)
		h.with(func() { h.bucketErr = kerr.OffsetOutOfRange })
		a := h.join("a", 1)
		h.equal(h.fetch(a, 9), "KAFKA_STORAGE_ERROR")
		poll := h.poll(a, 9)
		h.with(func() { h.equal(h.reads, 1); h.bucketErr = nil })
		advance(readBackoff)
		h.equal(ready(poll), "0:0-0*1@[0]")
	})
}

func TestReadsLittleMoreThanItSends(t *testing.T) {
	simulate(t, func(h *harness) {
		batches := h.produce(0, slices.Repeat([]int{5}, 100)...)
		h.upload(batches...)
		a := h.join("a", 1)
		for range 10 {
			h.fetch(a, 50)
		}
		stats, _ := h.m.Stats(h.key(0))
		h.equal(stats.Acquired, 500)
		if sent := 100 * len(batches[0]); h.readBytes > sent*5/4 {
			h.Errorf("read %d bytes to send %d", h.readBytes, sent)
		}
	})
}

func TestHolesAndLogStart(t *testing.T) {
	simulate(t, func(h *harness) {
		a := h.join("a", 1)
		h.fetch(a, 1)
		batches := h.produce(0, 1, 1, 1, 1, 1)
		h.upload(batches[0], record.Empty(batches[2]), batches[3])
		h.is(h.replica(0).SetLogStart(1), nil)
		h.equal(ready(h.poll(a, 1)), "0:3-3*1@[3]")
		h.is(h.ack(a, 3, 3, delivery.Accept), nil)
		h.equal(ready(h.poll(a, 1)), "waits")
		h.equal(h.row().StartOffset, 5)
	})
}
