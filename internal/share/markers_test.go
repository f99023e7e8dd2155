package share

import (
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/internal/share/delivery"
	"varve/internal/share/sharestate"
)

func TestDrainedQueueSkipsTrailingMarkers(t *testing.T) {
	simulate(t, func(h *harness) {
		mark := func() { h.append(0, record.NewMarker(7, 0, record.Marker{Commit: true}, time.Now().UnixMilli())) }
		wantStart := func(offset int64) {
			h.pass(time.Second)
			h.is(h.m.sweep(t.Context()), nil)
			h.pass(time.Second)
			h.equal(h.row().StartOffset, offset)
		}
		a := h.join("a", 1)
		h.produce(0, 1)
		mark()
		h.equal(h.fetch(a, 1), "0:0-0*1@[0]")
		h.is(h.ack(a, 0, 0, delivery.Accept), nil)
		wantStart(1) // left for the next fetch
		h.m.CloseSession(a)
		wantStart(2)

		mark()
		h.produce(0, 1)
		mark()
		wantStart(2)
	})
}

func TestLoneMarkerIsNotDelivered(t *testing.T) {
	simulate(t, func(h *harness) {
		poll := h.poll(h.join("a", 1), 9)
		h.append(0, record.NewMarker(7, 0, record.Marker{Commit: true}, time.Now().UnixMilli()))
		h.equal(ready(poll), "waits")
		h.equal(h.row(), sharestate.Progress{StartOffset: 1})
		h.produce(0, 1)
		h.equal(ready(poll), "0:1-1*1@[1]")
	})
}
