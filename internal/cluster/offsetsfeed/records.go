package offsetsfeed

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/cluster/mirrorstate"
	"varve/internal/protocol"
	"varve/metadata"
)

// The values have the last versions without tagged fields, which old monitors can parse too.
const (
	offsetKeyType, groupKeyType = 1, 2
	valueVersion                = 3
	expiringOffsetVersion       = 1 // the only one with an expiry time

	maxString      = protocol.MaxString
	unknownTimeout = -time.Millisecond
)

// records yields the keys and values of a shard. The same snapshot gives the same bytes.
func records(snap metadata.ShardSnapshot, im *metadata.Image) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for _, g := range snap.Groups {
			key := kmsg.GroupMetadataKey{Version: groupKeyType, Group: g.GroupID}
			if g.ProtocolType != "share" && len(g.GroupID) <= maxString &&
				!yield(key.AppendTo(nil), groupValue(g, im)) {
				return
			}
		}
		for _, c := range snap.Offsets {
			key := kmsg.OffsetCommitKey{Version: offsetKeyType, Group: c.GroupID, Topic: snap.Topics[c.TopicID],
				Partition: c.Partition}
			if len(c.GroupID) <= maxString && !yield(key.AppendTo(nil), offsetValue(c.Offset)) {
				return
			}
		}
	}
}

func offsetValue(o metadata.Offset) []byte {
	v := kmsg.OffsetCommitValue{Version: valueVersion, Offset: o.Offset,
		LeaderEpoch: mirrorstate.ClientEpoch(o.LeaderEpoch),
		Metadata:    truncate(o.Metadata), CommitTimestamp: o.CommittedAt.UnixMilli()}
	if !o.ExpireAt.IsZero() {
		v.Version, v.ExpireTimestamp = expiringOffsetVersion, o.ExpireAt.UnixMilli()
	}
	return v.AppendTo(nil)
}

// groupValue shows a group of the consumer protocol as a classic one, because monitors find the
// owners of partitions only in this record.
func groupValue(g metadata.GroupState, im *metadata.Image) []byte {
	v := kmsg.GroupMetadataValue{Version: valueVersion, ProtocolType: truncate(g.ProtocolType),
		Generation: g.Generation, Protocol: nullable(&g.Protocol), Leader: nullable(&g.Leader),
		CurrentStateTimestamp: max(g.StateSince.UnixMilli(), -1)}
	members := g.Members
	if g.Consumer != nil {
		v.ProtocolType = "consumer"
		for _, m := range g.Consumer.Members {
			members = append(members, asClassic(m, im))
		}
	}
	for _, m := range members {
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: truncate(m.MemberID), InstanceID: nullable(m.InstanceID),
			ClientID: truncate(m.ClientID), ClientHost: m.ClientHost,
			RebalanceTimeoutMillis: int32(m.RebalanceTimeout.Milliseconds()),
			SessionTimeoutMillis:   int32(m.SessionTimeout.Milliseconds()),
			Subscription:           m.Metadata, Assignment: m.Assignment,
		})
	}
	return v.AppendTo(nil)
}

func asClassic(m metadata.ConsumerMember, im *metadata.Image) metadata.GroupMember {
	byTopic := map[string][]int32{}
	for tp := range m.Assigned {
		if t := im.Topics[tp.TopicID]; t.IsVisible() {
			byTopic[t.Name] = append(byTopic[t.Name], tp.Partition)
		}
	}
	var assignment kmsg.ConsumerMemberAssignment
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		slices.Sort(byTopic[name])
		assignment.Topics = append(assignment.Topics,
			kmsg.ConsumerMemberAssignmentTopic{Topic: name, Partitions: byTopic[name]})
	}
	var subscription kmsg.ConsumerMemberMetadata
	for _, name := range m.Topics {
		subscription.Topics = append(subscription.Topics, truncate(name))
	}
	return metadata.GroupMember{MemberID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID,
		ClientHost: m.ClientHost, RebalanceTimeout: m.RebalanceTimeout, SessionTimeout: unknownTimeout,
		Metadata: subscription.AppendTo(nil), Assignment: assignment.AppendTo(nil)}
}

func truncate(s string) string { return s[:min(len(s), maxString)] }

func nullable(s *string) *string {
	if s == nil || *s == "" {
		return nil
	}
	return new(truncate(*s))
}
