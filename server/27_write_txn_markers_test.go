package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog"
	"varve/coordinator/txn"
	"varve/internal/protocol"
	"varve/metadata"
)

// TestAStuckMarkerHoldsUpNobodyForLong: a follower takes no records any more, and a marker waits
// for it. A coordinator asks this broker many things over one connection, whose answers come in the
// order of the requests. So it is told soon to ask again. When it does, it hears that the marker is
// there, and not what has been written since.
func TestAStuckMarkerHoldsUpNobodyForLong(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	topic := m.create("wire", 1, nil, 1, 2)
	own := metadata.Producer{ID: 7}
	p := dial(t, m.addr(1))
	order := func(number uint64) int16 {
		marker := kmsg.NewWriteTxnMarkersRequestMarker()
		marker.ProducerID = own.ID
		marker.ProducerEpoch = own.Epoch
		marker.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "wire", Partitions: []int32{0}}}
		txn.NumberOrder(&marker.UnknownTags, commitlog.MarkerOrder{Coordinator: 1, Number: number})
		req := kmsg.NewPtrWriteTxnMarkersRequest()
		req.Markers = append(req.Markers, marker)
		return ask[*kmsg.WriteTxnMarkersResponse](p, req, 1).Markers[0].Topics[0].Partitions[0].ErrorCode
	}
	if _, err := m.leader(topic, 0).Append(transactionalBatch(own, 0), 1, time.Now()); err != nil {
		t.Fatal(err)
	}

	// A numbered marker waits for one second, and the follower may need longer to open its log.
	acked(t, m.leader(topic, 0), 1)
	checkCode(t, "the first marker", order(1), nil, nil)

	m.nodes[2].disk.Lock()
	began := time.Now()
	checkCode(t, "a marker that waits for the follower", order(2), kerr.RequestTimedOut, nil)
	if took := time.Since(began); took >= markerTimeout {
		t.Errorf("the coordinator heard nothing for %v", took)
	}
	m.nodes[2].disk.Unlock()

	eventually(t, "the marker is on all replicas", func() bool { return order(2) == 0 })
	if end := m.leader(topic, 0).Log().End(); end != 3 {
		t.Errorf("the log has %d records, want one and two markers", end)
	}
}

// TestAMarkerHasTheTimeOfItsDecision: unless that is far from the leader's time, which retention goes by.
func TestAMarkerHasTheTimeOfItsDecision(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 1, nil)
	topic := m.create("wire", 1, nil, 1)
	log := m.leader(topic, 0).Log()
	p := dial(t, m.addr(1))
	for ahead, want := range map[time.Duration]bool{30 * time.Second: true, time.Hour: false} {
		at := time.Now().Add(ahead).UnixMilli()
		marker := kmsg.NewWriteTxnMarkersRequestMarker()
		marker.ProducerID = 7
		marker.Committed = true
		marker.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "wire", Partitions: []int32{0}}}
		if err := protocol.MarkerTime.SetJSON(&marker.UnknownTags, at); err != nil {
			t.Fatal(err)
		}
		req := kmsg.NewPtrWriteTxnMarkersRequest()
		req.Markers = append(req.Markers, marker)
		resp := ask[*kmsg.WriteTxnMarkersResponse](p, req, 1)
		checkCode(t, "the marker", resp.Markers[0].Topics[0].Partitions[0].ErrorCode, nil, nil)

		if got, err := log.HasCommitAt(7, at); got != want || err != nil {
			t.Errorf("a marker has a time that is %v ahead: %t, %v", ahead, got, err)
		}
	}
}
