package server

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/metadata"
)

// TestOffsetsOfAnOldGeneration: a group of the classic protocol has rebalanced since a member read
// its records. The member and its producer live, so only the generation tells that somebody else
// may have processed these records meanwhile (KIP-447).
func TestOffsetsOfAnOldGeneration(t *testing.T) {
	t.Parallel()
	p := dial(t, transactionServer(t))
	member, old := joinAndSync(t, p, "")
	_, current := joinAndSync(t, p, member)
	if current <= old {
		t.Fatalf("generation %d follows %d", current, old)
	}

	copier := beginOffsets(t, p, member)
	copier.send("the old generation", old, 0, kerr.IllegalGeneration)
	copier.send("the current generation", current, 1, nil)
	copier.commit(map[int32]int64{1: sentOffset})
}

// TestOffsetsOfAnOldMemberEpoch: the same in the consumer protocol. An old epoch stays good for a
// partition that the member has had ever since (KIP-1251). The refusal is ILLEGAL_GENERATION here,
// too, because producers do not know STALE_MEMBER_EPOCH.
func TestOffsetsOfAnOldMemberEpoch(t *testing.T) {
	t.Parallel()
	p := dial(t, transactionServer(t))
	first := memberBeat(t, p, "first", 0, nil)
	old := first.MemberEpoch

	// A second member joins, and the first one gives a partition up.
	memberBeat(t, p, "second", 0, nil)
	keeps := memberBeat(t, p, "first", old, nil).Assignment.Topics[0]
	owned := []kmsg.ConsumerGroupHeartbeatRequestTopic{{TopicID: keeps.TopicID, Partitions: keeps.Partitions}}
	current := memberBeat(t, p, "first", old, owned).MemberEpoch
	if len(keeps.Partitions) != 1 || current <= old {
		t.Fatalf("the first member has partitions %v in epoch %d, after epoch %d", keeps.Partitions, current, old)
	}
	kept := keeps.Partitions[0]
	lost := 1 - kept

	copier := beginOffsets(t, p, "first")
	copier.send("a partition that the member has given up", old, lost, kerr.IllegalGeneration)
	copier.send("a partition that the member has kept", old, kept, nil)

	// The second member leaves. It may have processed the records that the first one has read.
	memberBeat(t, p, "second", -1, nil)
	if back := memberBeat(t, p, "first", current, nil).Assignment.Topics[0].Partitions; len(back) != 2 {
		t.Fatalf("the first member has partitions %v when it is alone again", back)
	}
	copier.send("a partition that the member has got back", old, lost, kerr.IllegalGeneration)
	copier.commit(map[int32]int64{kept: sentOffset})
}

// joinAndSync takes the only member of the group "copiers" through a rebalance. A new member has no
// id yet.
func joinAndSync(t *testing.T, p *peer, id string) (member string, generation int32) {
	t.Helper()
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group = "copiers"
	join.MemberID = id
	join.ProtocolType = "consumer"
	join.SessionTimeoutMillis = 60_000
	join.RebalanceTimeoutMillis = 60_000
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	joined := ask[*kmsg.JoinGroupResponse](p, join, 3)
	checkCode(t, "JoinGroup", joined.ErrorCode, nil, nil)

	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group = "copiers"
	sync.MemberID = joined.MemberID
	sync.Generation = joined.Generation
	checkCode(t, "SyncGroup", ask[*kmsg.SyncGroupResponse](p, sync, 3).ErrorCode, nil, nil)
	return joined.MemberID, joined.Generation
}

// memberBeat sends a heartbeat of the consumer protocol to the group "copiers". Epoch 0 joins, and
// epoch -1 leaves.
func memberBeat(t *testing.T, p *peer, member string, epoch int32,
	owned []kmsg.ConsumerGroupHeartbeatRequestTopic) *kmsg.ConsumerGroupHeartbeatResponse {
	t.Helper()
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group = "copiers"
	req.MemberID = member
	req.MemberEpoch = epoch
	req.Topics = owned
	if epoch == 0 {
		req.RebalanceTimeoutMillis = 60_000
		req.SubscribedTopicNames = []string{"wire"}
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	}

	resp := ask[*kmsg.ConsumerGroupHeartbeatResponse](p, req, 1)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		t.Fatalf("a heartbeat of %s in epoch %d: %v", member, epoch, err)
	}
	return resp
}

// sentOffset is the offset that an offsetSender sends for any partition.
const sentOffset = 42

// An offsetSender is a running transaction with offsets of a member of the group "copiers".
type offsetSender struct {
	t        *testing.T
	conn     *peer
	producer metadata.Producer
	member   string
}

func beginOffsets(t *testing.T, p *peer, member string) *offsetSender {
	t.Helper()
	producer := takeID(p, "copier")
	add := kmsg.NewPtrAddOffsetsToTxnRequest()
	add.TransactionalID = "copier"
	add.Group = "copiers"
	add.ProducerID = producer.ID
	add.ProducerEpoch = producer.Epoch
	checkCode(t, "AddOffsetsToTxn", ask[*kmsg.AddOffsetsToTxnResponse](p, add, 3).ErrorCode, nil, nil)
	return &offsetSender{t: t, conn: p, producer: producer, member: member}
}

// send sends an offset of a partition of "wire", once in each version that names the member.
func (s *offsetSender) send(what string, generation, partition int32, want error) {
	s.t.Helper()
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID = "copier"
	req.Group = "copiers"
	req.ProducerID = s.producer.ID
	req.ProducerEpoch = s.producer.Epoch
	req.MemberID = s.member
	req.Generation = generation
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "wire",
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{
			{Partition: partition, Offset: sentOffset, LeaderEpoch: -1}}}}

	for _, version := range []int16{3, 4, 5} {
		got := ask[*kmsg.TxnOffsetCommitResponse](s.conn, req, version).Topics[0].Partitions[0]
		checkCode(s.t, fmt.Sprintf("%s, version %d", what, version), got.ErrorCode, want, nil)
	}
}

// commit commits the transaction, whatever was refused, and compares the offsets of the group.
func (s *offsetSender) commit(want map[int32]int64) {
	s.t.Helper()
	end := kmsg.NewPtrEndTxnRequest()
	end.TransactionalID = "copier"
	end.ProducerID = s.producer.ID
	end.ProducerEpoch = s.producer.Epoch
	end.Commit = true
	checkCode(s.t, "EndTxn", ask[*kmsg.EndTxnResponse](s.conn, end, 5).ErrorCode, nil, nil)

	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "copiers", MemberEpoch: -1}}
	got := map[int32]int64{}
	for _, topic := range ask[*kmsg.OffsetFetchResponse](s.conn, fetch, 8).Groups[0].Topics {
		for _, p := range topic.Partitions {
			got[p.Partition] = p.Offset
		}
	}
	if !maps.Equal(got, want) {
		s.t.Errorf("the group has the offsets %v, want %v", got, want)
	}
}
