package group

import (
	"context"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/share/sharestate"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// shareBeat sends a heartbeat of member "m", which subscribes to "t".
func shareBeat(t *testing.T, c *Coordinator, group string, epoch int32) *kmsg.ShareGroupHeartbeatResponse {
	return c.ShareGroupHeartbeat(&kmsg.ShareGroupHeartbeatRequest{GroupID: group, MemberID: "m", MemberEpoch: epoch,
		SubscribedTopicNames: []string{"t"}}, "client", "/host")(t.Context())
}

// alterShare sets the start offsets of the first partitions of "t".
func alterShare(t *testing.T, c *Coordinator, group string, offsets ...int64) *kmsg.AlterShareGroupOffsetsResponse {
	topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: "t"}
	for p, offset := range offsets {
		topic.Partitions = append(topic.Partitions,
			kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: int32(p), StartOffset: offset})
	}
	return c.AlterShareGroupOffsets(t.Context(), &kmsg.AlterShareGroupOffsetsRequest{GroupID: group,
		Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{topic}})
}

// TestShareOffsets: offsets change only without members, and survive joins and a new coordinator.
func TestShareOffsets(t *testing.T) {
	t.Parallel()
	h := newHouse(t, testpg.URL(t))
	onlyFirstLeader := func(cfg *Config) {
		cfg.EndOffsets = func(context.Context, []metadata.TopicPartition) map[metadata.TopicPartition]int64 {
			return map[metadata.TopicPartition]int64{{TopicID: h.topic}: 10}
		}
	}
	c := h.own(t, onlyFirstLeader)
	expect := func(want string) { // start offset and lag of each partition
		t.Helper()
		g := c.DescribeShareGroupOffsets(t.Context(), &kmsg.DescribeShareGroupOffsetsRequest{Version: 1,
			Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "q"}}}).Groups[0]
		got := ""
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				got += fmt.Sprint([]int64{p.StartOffset, p.Lag})
			}
		}
		if got != want || g.ErrorCode != 0 {
			t.Errorf("offsets %s with error %d, want %s", got, g.ErrorCode, want)
		}
	}
	deleteOffsets := func() *kmsg.DeleteShareGroupOffsetsResponse {
		return c.DeleteShareGroupOffsets(t.Context(), &kmsg.DeleteShareGroupOffsetsRequest{GroupID: "q",
			Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "t"}}})
	}
	deleteGroup := func() int16 {
		return c.DeleteGroups(t.Context(), &kmsg.DeleteGroupsRequest{Groups: []string{"q"}}).Groups[0].ErrorCode
	}

	expectCode(t, "deleting without a group", deleteOffsets().ErrorCode, kerr.GroupIDNotFound)
	altered := alterShare(t, c, "q", 4, 5, -2, 0).Topics[0].Partitions
	for i, want := range []*kerr.Error{nil, nil, kerr.InvalidRequest, kerr.UnknownTopicOrPartition} {
		expectCode(t, "reset", altered[i].ErrorCode, want)
	}
	expect("[4 6][5 -1]")
	epoch := shareBeat(t, c, "q", joining).MemberEpoch

	c.Close()
	c = h.own(t, onlyFirstLeader)
	if resp := shareBeat(t, c, "q", epoch); resp.MemberEpoch != epoch ||
		len(resp.Assignment.TopicPartitions[0].Partitions) != 3 {
		t.Fatalf("the next coordinator responds %+v", resp)
	}
	expectCode(t, "reset with members", alterShare(t, c, "q", 0).ErrorCode, kerr.NonEmptyGroup)
	expectCode(t, "deleting offsets with members", deleteOffsets().ErrorCode, kerr.NonEmptyGroup)
	expectCode(t, "deleting with members", deleteGroup(), kerr.NonEmptyGroup)
	expect("[4 6][5 -1][-1 -1]")

	shareBeat(t, c, "q", leaving)
	expectCode(t, "deleting offsets", deleteOffsets().Topics[0].ErrorCode, nil)
	expectCode(t, "deleting them again", deleteOffsets().Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
	shareBeat(t, c, "q", joining)
	expect("[-1 -1][-1 -1][-1 -1]")

	shareBeat(t, c, "q", leaving)
	expectCode(t, "deleting the group", deleteGroup(), nil)
	expectCode(t, "the id is free", commitSimple(t, c, "q", 0, 1), nil)
	expect("")
}

// TestShareLag: finished records above the start offset are no lag.
func TestShareLag(t *testing.T) {
	t.Parallel()
	image := newShareRig(t).at.Image
	tp := metadata.TopicPartition{TopicID: image.ByName["t"].ID}
	lags := map[metadata.TopicPartition][]pendingLag{}
	shareStates{tp: {Progress: sharestate.Progress{StartOffset: 4, Ranges: []sharestate.Range{
		{First: 4, Last: 4}, {First: 5, Last: 7, State: sharestate.Acknowledged}}}}}.describe(nil, image, lags)
	if got := lags[tp][0].finished; got != 7 {
		t.Errorf("%d records count as finished, want 7", got)
	}
}

// TestShareNamespace: no request changes a group from or to a share group, even an empty one.
func TestShareNamespace(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	alterShare(t, c, "q", 0)
	h.save(t, metadata.GroupState{GroupID: "classic", ProtocolType: shareType}) // clients choose this type
	h.save(t, metadata.GroupState{GroupID: "new", ProtocolType: consumerProtocol, Consumer: &metadata.ConsumerGroup{}})
	c.Close()
	c = h.own(t, nil)

	q := []string{"q"}
	notFound := map[string]int16{
		"OffsetCommit": commitSimple(t, c, "q", 0, 1),
		"OffsetDelete": c.OffsetDelete(ctx, &kmsg.OffsetDeleteRequest{Group: "q"}).ErrorCode,
		"DescribeGroups": c.DescribeGroups(ctx,
			&kmsg.DescribeGroupsRequest{Version: 6, Groups: q}).Groups[0].ErrorCode,
		"ConsumerGroupDescribe": c.ConsumerGroupDescribe(ctx,
			&kmsg.ConsumerGroupDescribeRequest{Groups: q}).Groups[0].ErrorCode,
		"ConsumerGroupHeartbeat": c.ConsumerGroupHeartbeat(&kmsg.ConsumerGroupHeartbeatRequest{Group: "q",
			SubscribedTopicNames: q, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{}}, "", "", nil)(ctx).ErrorCode,
	}
	for _, id := range []string{"classic", "new"} {
		notFound["joining "+id] = shareBeat(t, c, id, joining).ErrorCode
		notFound["resetting "+id] = alterShare(t, c, id, 0).ErrorCode
		notFound["describing "+id] = c.ShareGroupDescribe(ctx,
			&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{id}}).Groups[0].ErrorCode
	}
	for what, code := range notFound {
		expectCode(t, what, code, kerr.GroupIDNotFound)
	}
	expectCode(t, "JoinGroup", c.JoinGroup(ctx, joinRequest("q", ""), "", "").ErrorCode, kerr.InconsistentGroupProtocol)
	expectCode(t, "Heartbeat", heartbeat(ctx, c, "q", "m", 1), kerr.UnknownMemberID)
	if offsets := fetched(t, c, "q"); len(offsets) > 0 {
		t.Errorf("committed offsets: %v", offsets)
	}

	listed := c.ListGroups(ctx, &kmsg.ListGroupsRequest{TypesFilter: []string{"Share"},
		StatesFilter: []string{"empty"}}).Groups
	if len(listed) != 1 || listed[0].Group != "q" || listed[0].ProtocolType != "share" {
		t.Errorf("listed %+v", listed)
	}
}
