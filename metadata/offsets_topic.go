package metadata

// OffsetsTopic is the name of the internal topic in which brokers show groups and their offsets.
const OffsetsTopic = "__consumer_offsets"

// offsetsTopicConfigs follow from the topic being a copy: Postgres replaces what a replica loses.
var offsetsTopicConfigs = [...][2]string{
	{"cleanup.policy", "compact"}, {"remote.storage.enable", "false"}, {"unclean.leader.election.enable", "true"},
}

// OffsetsTopicConfigs returns the settings of OffsetsTopic that cannot be changed, in a new map.
func OffsetsTopicConfigs() map[string]string {
	configs := map[string]string{}
	for _, c := range offsetsTopicConfigs {
		configs[c[0]] = c[1]
	}
	return configs
}

// IsInternal reports whether t is the OffsetsTopic that brokers create and write. t may be nil. The
// name is not enough: a fork or a restored topic may have it, and holds a user's records.
func (t *Topic) IsInternal() bool {
	if t == nil || t.Name != OffsetsTopic || len(t.Partitions) != GroupShards {
		return false
	}
	for _, c := range offsetsTopicConfigs {
		if t.Configs[c[0]] != c[1] {
			return false
		}
	}
	return true
}

// A ShardSnapshot is the groups and committed offsets of a coordinator shard at one moment.
type ShardSnapshot struct {
	Checksum int64 // changes with any of them; 0 for an empty shard
	Groups   []GroupState
	Offsets  []OffsetCommit     // in the order of their commits
	Topics   map[TopicID]string // the names of the topics of Offsets
}
