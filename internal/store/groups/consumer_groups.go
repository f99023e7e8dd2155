package groups

import (
	"encoding/json"
	"slices"
	"time"

	"varve/metadata"
)

// consumerRecord is a consumer group as stored: strings that clients choose as bytes, and
// partitions by topic, which keeps the row small.
type consumerRecord struct {
	AssignmentEpoch int32
	Topics          map[metadata.TopicID]int32
	Members         []consumerMemberRecord
}

type consumerMemberRecord struct {
	MemberID, ClientID, ClientHost, Regex, Assignor []byte
	InstanceID, RackID                              *[]byte `json:",omitempty"`
	RebalanceTimeout                                time.Duration
	Topics                                          [][]byte
	Epoch, PreviousEpoch                            int32
	State                                           int8
	Assigned, Revoking                              map[metadata.TopicID][][2]int32 // partition, epoch
	Target                                          map[metadata.TopicID][]int32
	Classic                                         *classicMemberRecord `json:",omitempty"`
}

type classicMemberRecord struct {
	SessionTimeout time.Duration
	Protocols      [][2][]byte // name, metadata
}

// encodeConsumerGroup returns no bytes for a classic group.
func encodeConsumerGroup(g *metadata.ConsumerGroup) ([]byte, error) {
	if g == nil {
		return []byte{}, nil
	}
	r := consumerRecord{AssignmentEpoch: g.AssignmentEpoch, Topics: g.Topics}
	for _, m := range g.Members {
		r.Members = append(r.Members, encodeConsumerMember(m))
	}
	return json.Marshal(r)
}

func encodeConsumerMember(m metadata.ConsumerMember) consumerMemberRecord {
	r := consumerMemberRecord{
		MemberID: []byte(m.MemberID), ClientID: []byte(m.ClientID), ClientHost: []byte(m.ClientHost),
		InstanceID: optionalBytes(m.InstanceID), RackID: optionalBytes(m.RackID),
		Regex: []byte(m.Regex), Assignor: []byte(m.Assignor), RebalanceTimeout: m.RebalanceTimeout,
		Epoch: m.Epoch, PreviousEpoch: m.PreviousEpoch, State: m.State,
		Assigned: byTopic(m.Assigned), Revoking: byTopic(m.Revoking), Target: map[metadata.TopicID][]int32{},
	}

	for _, name := range m.Topics {
		r.Topics = append(r.Topics, []byte(name))
	}
	for _, tp := range m.Target {
		r.Target[tp.TopicID] = append(r.Target[tp.TopicID], tp.Partition)
	}

	// Only a member that speaks the classic protocol in a consumer group has this part.
	if m.Classic != nil {
		r.Classic = &classicMemberRecord{SessionTimeout: m.Classic.SessionTimeout}
		for _, p := range m.Classic.Protocols {
			r.Classic.Protocols = append(r.Classic.Protocols, [2][]byte{[]byte(p.Name), p.Metadata})
		}
	}
	return r
}

// decodeConsumerGroup returns what encodeConsumerGroup was given, nil for a classic group.
func decodeConsumerGroup(data []byte) (*metadata.ConsumerGroup, error) {
	if len(data) == 0 {
		return nil, nil
	}
	var r consumerRecord
	if err := json.Unmarshal(data, &r); err != nil {
		return nil, err
	}

	g := &metadata.ConsumerGroup{AssignmentEpoch: r.AssignmentEpoch, Topics: r.Topics}
	for _, member := range r.Members {
		g.Members = append(g.Members, decodeConsumerMember(member))
	}
	return g, nil
}

func decodeConsumerMember(r consumerMemberRecord) metadata.ConsumerMember {
	m := metadata.ConsumerMember{
		MemberID: string(r.MemberID), ClientID: string(r.ClientID), ClientHost: string(r.ClientHost),
		InstanceID: optionalString(r.InstanceID), RackID: optionalString(r.RackID),
		Regex: string(r.Regex), Assignor: string(r.Assignor), RebalanceTimeout: r.RebalanceTimeout,
		Epoch: r.Epoch, PreviousEpoch: r.PreviousEpoch, State: r.State,
		Assigned: flat(r.Assigned), Revoking: flat(r.Revoking),
	}

	for _, name := range r.Topics {
		m.Topics = append(m.Topics, string(name))
	}
	for topic, partitions := range r.Target {
		for _, p := range partitions {
			m.Target = append(m.Target, metadata.TopicPartition{TopicID: topic, Partition: p})
		}
	}

	// Only a member that speaks the classic protocol in a consumer group has this part.
	if r.Classic != nil {
		m.Classic = &metadata.ClassicMember{SessionTimeout: r.Classic.SessionTimeout}
		for _, p := range r.Classic.Protocols {
			m.Classic.Protocols = append(m.Classic.Protocols,
				metadata.ClassicProtocol{Name: string(p[0]), Metadata: p[1]})
		}
	}
	return m
}

func byTopic(epochs map[metadata.TopicPartition]int32) map[metadata.TopicID][][2]int32 {
	out := map[metadata.TopicID][][2]int32{}
	for tp, epoch := range epochs {
		out[tp.TopicID] = append(out[tp.TopicID], [2]int32{tp.Partition, epoch})
	}

	for _, pairs := range out {
		slices.SortFunc(pairs, func(a, b [2]int32) int { return int(a[0]) - int(b[0]) })
	}
	return out
}

func flat(topics map[metadata.TopicID][][2]int32) map[metadata.TopicPartition]int32 {
	out := map[metadata.TopicPartition]int32{}
	for topic, pairs := range topics {
		for _, pair := range pairs {
			out[metadata.TopicPartition{TopicID: topic, Partition: pair[0]}] = pair[1]
		}
	}
	return out
}

func optionalBytes(s *string) *[]byte {
	if s == nil {
		return nil
	}
	return new([]byte(*s))
}

func optionalString(b *[]byte) *string {
	if b == nil {
		return nil
	}
	return new(string(*b))
}
