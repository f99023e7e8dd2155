package group

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	wire "varve/internal/protocol"
	"varve/internal/test/testpg"
)

// deleteOffset deletes the offset of one partition. It returns the error of the answer as a whole,
// and that of the partition.
func deleteOffset(t *testing.T, c *Coordinator, group, topic string, partition int32) (whole, code int16) {
	t.Helper()
	r := kmsg.NewPtrOffsetDeleteRequest()
	r.Group = group
	r.Topics = []kmsg.OffsetDeleteRequestTopic{{Topic: topic,
		Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{Partition: partition}}}}
	a := c.OffsetDelete(t.Context(), r)
	if a.ErrorCode != 0 {
		return a.ErrorCode, 0
	}
	return 0, a.Topics[0].Partitions[0].ErrorCode
}

// joinAndCommit has a member of the classic protocol that reads these topics commit an offset of
// partition 1 of "t".
func joinAndCommit(t *testing.T, c *Coordinator, group, protocolType string, topics ...string) (member string) {
	t.Helper()
	join := joinRequest(group, "")
	join.Version = 3
	join.ProtocolType = protocolType
	join.Protocols[0].Metadata = reading(topics...)[0].metadata
	a := c.JoinGroup(t.Context(), join, "c", "/h")
	expectCode(t, "a join", a.ErrorCode, nil)
	sync := c.SyncGroup(t.Context(), syncRequest(group, a.MemberID, a.Generation))
	expectCode(t, "a sync", sync.ErrorCode, nil)
	commit := commitRequest(group, a.MemberID, a.Generation, 1, 5)
	expectCode(t, "a commit", commitCode(c.OffsetCommit(t.Context(), commit)), nil)
	return a.MemberID
}

// Offsets of topics that nobody reads may be deleted. Of an active group whose members are no
// consumers, none may.
func TestOffsetDelete(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, nil)
	reader := joinAndCommit(t, c, "reader", "consumer", "t")
	joinAndCommit(t, c, "other", "consumer", "elsewhere")
	joinAndCommit(t, c, "workers", "connect")
	expectCode(t, "a simple commit", commitSimple(t, c, "simple", 1, 5), nil)

	for _, x := range []struct {
		group, topic string
		whole, code  *kerr.Error
		left         int
	}{
		{"", "t", kerr.InvalidGroupID, nil, 0},
		{"absent", "t", kerr.GroupIDNotFound, nil, 0},
		{"reader", "t", nil, kerr.GroupSubscribedToTopic, 1},
		{"reader", "unheard", nil, kerr.UnknownTopicOrPartition, 1},
		{"workers", "t", kerr.NonEmptyGroup, nil, 1},
		{"other", "t", nil, nil, 0},
		{"simple", "t", nil, nil, 0},
	} {
		whole, code := deleteOffset(t, c, x.group, x.topic, 1)
		expectCode(t, x.group+", "+x.topic, whole, x.whole)
		expectCode(t, x.group+", "+x.topic+", partition", code, x.code)
		got := fetched(t, c, x.group)
		if len(got) != x.left {
			t.Errorf("%s, %s: left %v", x.group, x.topic, got)
		}
	}

	expectCode(t, "a leave", leaveGroup(t.Context(), c, "reader", reader), nil)
	whole, code := deleteOffset(t, c, "reader", "t", 1)
	if whole != 0 || code != 0 || len(fetched(t, c, "reader")) != 0 {
		t.Errorf("after the reader left: %v, %v", kerr.ErrorForCode(whole), kerr.ErrorForCode(code))
	}
}

// The group's refusal comes before that of large metadata, which is refused alone.
func TestLargeMetadata(t *testing.T) {
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) { cfg.OffsetMetadataMax = 4 })
	member, generation := joinAlone(t, c, "g")
	for _, x := range []struct {
		generation int32
		text       string
		want       *kerr.Error
	}{
		{generation, "äöüß", nil}, // 4 characters in 8 bytes
		{generation, "five!", kerr.OffsetMetadataTooLarge},
		{generation + 1, "five!", kerr.IllegalGeneration},
	} {
		r := commitRequest("g", member, x.generation, 0, 1)
		r.Topics[0].Partitions[0].Metadata = &x.text
		expectCode(t, x.text, commitCode(c.OffsetCommit(t.Context(), r)), x.want)
	}
}

// OffsetFetch would return such metadata truncated.
func TestMetadataBeyondTheLongestStringIsRefused(t *testing.T) {
	t.Parallel()
	h := newHouse(t, testpg.URL(t))
	c := h.own(t, func(cfg *Config) { cfg.OffsetMetadataMax = 1 << 20 })
	member, generation := joinAlone(t, c, "g")

	longest := strings.Repeat("x", wire.MaxString)
	for name, test := range map[string]struct {
		text string
		want *kerr.Error
	}{
		"the longest":                {longest, nil},
		"one byte more":              {longest + "x", kerr.OffsetMetadataTooLarge},
		"a last letter of two bytes": {longest[1:] + "ä", kerr.OffsetMetadataTooLarge},
	} {
		r := commitRequest("g", member, generation, 0, 1)
		r.Topics[0].Partitions[0].Metadata = &test.text
		expectCode(t, name, commitCode(c.OffsetCommit(t.Context(), r)), test.want)
	}
}
