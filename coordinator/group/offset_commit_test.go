package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestCommitForATopicThatWasMadeAgain: a topic was deleted and made again, and the coordinator has
// yet to hear of it. A commit for it is not acknowledged, as the new topic would not have the
// offset. That of another topic in the same request is.
func TestCommitForATopicThatWasMadeAgain(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	h.createTopic(t, "other", 1)
	c := h.own(t, nil)
	deleted, err := h.store.DeleteTopics(t.Context(), []metadata.TopicRef{{ID: h.topic}})
	if err != nil || deleted[0] != nil {
		t.Fatal(deleted, err)
	}
	h.createTopic(t, "t", 3)

	both := commitRequest("g", "", -1, 0, 5)
	both.Topics = append(both.Topics, kmsg.OffsetCommitRequestTopic{Topic: "other",
		Partitions: both.Topics[0].Partitions})
	topics := c.OffsetCommit(t.Context(), both)().Topics
	expectCode(t, "the topic that was made again", topics[0].Partitions[0].ErrorCode, kerr.UnknownTopicOrPartition)
	expectCode(t, "the other topic", topics[1].Partitions[0].ErrorCode, nil)

	byID := commitRequest("g", "", -1, 0, 5)
	byID.Version = 10
	byID.Topics[0].TopicID = h.topic
	expectCode(t, "the deleted topic by its id", commitCode(c.OffsetCommit(t.Context(), byID)), kerr.UnknownTopicID)

	h.refresh(t)
	expectCode(t, "the commit, sent again", commitSimple(t, c, "g", 0, 5), nil)
	offsets, err := h.store.FetchOffsets(t.Context(), "g", nil)
	if err != nil || len(offsets) != 2 {
		t.Errorf("the group has %v, %v, and not an offset of each topic", offsets, err)
	}
}
