package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
	"varve/replica"
)

// TestALeaderLeavesTheLeadForRecordsThatItLost: somebody removed the leader's old segment files. It
// finds out that the others have the records, one of them leads, and it copies them again.
func TestALeaderLeavesTheLeadForRecordsThatItLost(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 3, nil)
	id := m.create("t", 1, map[string]string{"internal.segment.bytes": "300"}, 1, 2, 3)
	lead := m.leader(id, 0)
	var values []string
	for i := range 20 {
		values = append(values, fmt.Sprint("value ", i))
	}
	end := produce(t, lead, values...)
	eventually(t, "all in-sync replicas to have all", func() bool { return lead.Offsets().HighWatermark == end })
	if _, _, err := lead.Trim(end); err != nil {
		t.Fatal(err)
	}
	if lead.Log().LocalStart() == 0 {
		t.Fatal("nothing was removed")
	}

	first, err := lead.FirstElsewhere(t.Context())
	if first != 0 || err != nil {
		t.Fatalf("the others begin at %d, %v", first, err)
	}
	lead.LacksFrom(0)
	tp := metadata.TopicPartition{TopicID: id}
	eventually(t, "another leader", func() bool { return m.image().Partition(tp).Leader != 1 })
	if next := m.leader(id, 0); next.Log().LocalStart() != 0 || next.Log().End() != end {
		t.Errorf("the next leader has [%d, %d) of %d", next.Log().LocalStart(), next.Log().End(), end)
	}
	eventually(t, "the first one to be in sync again",
		func() bool { return slices.Contains(m.image().Partition(tp).ISR, 1) })
	if log := m.partition(1, id, 0).Log(); log.LocalStart() != 0 || log.End() != end {
		t.Errorf("it has [%d, %d) of %d", log.LocalStart(), log.End(), end)
	}
}

// TestAnOldReplicaDoesNotTellWhereItBegins: followers of the first release leave that question to
// the leader. Whoever waits for the answer has to upgrade them.
func TestAnOldReplicaDoesNotTellWhereItBegins(t *testing.T) {
	listOffsets := registry[int16(kmsg.ListOffsets)].handle
	swapHandler(t, kmsg.ListOffsets, func(ctx context.Context, s *Server, r *request) reply {
		asked := r.Request.(*kmsg.ListOffsetsRequest).Topics[0]
		tp := metadata.TopicPartition{TopicID: s.cfg.Image().ByName[asked.Topic].ID}
		if p, err := s.cfg.Partitions.Partition(tp); err == nil && p.Leading() {
			return listOffsets(ctx, s, r)
		}
		resp := kmsg.NewPtrListOffsetsResponse()
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: asked.Topic,
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.NotLeaderForPartition.Code}}}}
		return answer(resp)
	})

	m := newMiniature(t, 2, nil)
	lead := m.leader(m.create("t", 1, nil, 1, 2), 0)
	_, err := lead.FirstElsewhere(t.Context())
	if old, is := errors.AsType[*replica.OldBrokerError](err); !is || old.ID != 2 {
		t.Errorf("%v", err)
	}
}

// TestAReplicasRecordsAreCopied: a log has lost its first records. They come from a follower's
// disk, byte for byte, and no more of them than were asked for.
func TestAReplicasRecordsAreCopied(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 3, nil)
	id := m.create("t", 1, map[string]string{"internal.segment.bytes": "300"}, 1, 2, 3)
	lead := m.leader(id, 0)
	var values []string
	for i := range 20 {
		values = append(values, fmt.Sprint("value ", i))
	}
	end := produce(t, lead, values...)
	eventually(t, "all in-sync replicas to have all", func() bool { return lead.Offsets().HighWatermark == end })

	// A follower gives nothing above its own high watermark, which lags behind the leader's.
	for _, follower := range []metadata.BrokerID{2, 3} {
		p := m.partition(follower, id, 0)
		eventually(t, "the follower's high watermark", func() bool { return p.Offsets().HighWatermark == end })
	}

	var own, copied bytes.Buffer
	if err := lead.CopyRecords(t.Context(), 1, 0, 7, &own); err != nil || own.Len() == 0 {
		t.Fatalf("%d bytes of its own, %v", own.Len(), err)
	}
	if _, _, err := lead.Trim(end); err != nil {
		t.Fatal(err)
	}
	holders, err := lead.Holders(t.Context(), 0)
	if err != nil || !slices.Equal(holders, []metadata.BrokerID{2, 3}) {
		t.Fatalf("brokers %v have the first record, %v", holders, err)
	}

	for _, holder := range holders {
		copied.Reset()
		err := lead.CopyRecords(t.Context(), holder, 0, 7, &copied)
		if err != nil || !bytes.Equal(copied.Bytes(), own.Bytes()) {
			t.Errorf("%d bytes of broker %d, want %d, %v", copied.Len(), holder, own.Len(), err)
		}
	}
}

// TestDeletedRecordsAreCopied: what DeleteRecords has taken out of a segment that stays comes from
// the disk here. Others may have it, too, and do not give it.
func TestDeletedRecordsAreCopied(t *testing.T) {
	t.Parallel()
	m := newMiniature(t, 2, nil)
	id := m.create("t", 1, nil, 1, 2)
	lead := m.leader(id, 0)
	end := produce(t, lead, "a", "b", "c", "d")
	eventually(t, "both replicas to have all", func() bool { return lead.Offsets().HighWatermark == end })
	var all, left bytes.Buffer
	if err := lead.CopyRecords(t.Context(), 1, 0, end, &all); err != nil {
		t.Fatal(err)
	}

	m.change("t", func(p *metadata.Partition) { p.LogStartOffset = 2 })
	eventually(t, "both logs to begin behind that",
		func() bool { return lead.Log().LogStart() == 2 && m.partition(2, id, 0).Log().LogStart() == 2 })
	holders, err := lead.Holders(t.Context(), 0)
	if err != nil || !slices.Equal(holders, []metadata.BrokerID{1, 2}) {
		t.Errorf("brokers %v may have the first record, %v", holders, err)
	}
	if err := lead.CopyRecords(t.Context(), 1, 0, end, &left); err != nil || !bytes.Equal(left.Bytes(), all.Bytes()) {
		t.Errorf("%d bytes are left of %d, %v", left.Len(), all.Len(), err)
	}
	if err := lead.CopyRecords(t.Context(), 2, 0, end, &left); !errors.Is(err, kerr.OffsetOutOfRange) {
		t.Errorf("copied from another replica: %v", err)
	}
}
