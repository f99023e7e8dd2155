package metadata

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ErrReload says that a later image cannot be made from an earlier one and what has changed since:
// the state went back, the database is another one or was restarted, or what was found does not
// fit. Loading everything helps.
var ErrReload = errors.New("the metadata has to be read in full")

// A Delta is what has changed in the database since an earlier image: the rows as they are now.
type Delta struct {
	Topics     []*Topic     // new, or with other configurations; their Partitions are ignored
	Partitions []*Partition // new or changed; those of one topic in ascending order
	Gone       []TopicID    // topics that exist no longer
}

// Derive sets im.Topics and im.ByName to those of prev with d applied. Whatever is the same after
// all is shared with prev, down to the maps if no topic differs. It takes the time of copying these
// maps, and the partition lists of the topics that differ.
//
// An error says that d does not fit prev; im is of no use then.
func (im *Image) Derive(prev *Image, d Delta) error {
	edits := edits{prev: prev, topics: map[TopicID]*Topic{}}
	for _, t := range d.Topics {
		edits.addTopic(t)
	}
	for _, p := range d.Partitions {
		if err := edits.addPartition(p); err != nil {
			return err
		}
	}

	// Readers compare pointers, so even the maps are shared if no topic differs.
	im.Topics = prev.Topics
	im.ByName = prev.ByName
	if len(edits.topics) == 0 && len(d.Gone) == 0 && im.Topics != nil {
		return nil
	}

	// Topics that are gone go first: a new topic may have the name of one of them.
	im.Topics = cloneMap(prev.Topics, len(edits.topics))
	im.ByName = cloneMap(prev.ByName, len(edits.topics))
	for _, id := range d.Gone {
		if t := im.Topics[id]; t != nil {
			delete(im.Topics, id)
			delete(im.ByName, t.Name)
		}
	}
	// So may a new topic have the name of one that was deleted, and restored under another name.
	for id, t := range edits.topics {
		if old := prev.Topics[id]; old != nil && old.Name != t.Name {
			delete(im.ByName, old.Name)
		}
	}
	for id, t := range edits.topics {
		im.Topics[id] = t
		im.ByName[t.Name] = t
	}
	return nil
}

// cloneMap returns a copy of m, never nil. more is how many entries the caller is going to add.
func cloneMap[K comparable, V any](m map[K]V, more int) map[K]V {
	if len(m) == 0 {
		return make(map[K]V, more)
	}
	return maps.Clone(m)
}

// edits are the topics that a Delta changes: copies of those of prev, and new ones.
type edits struct {
	prev   *Image
	topics map[TopicID]*Topic
}

// addTopic takes over name and configurations of t, and keeps the partitions that prev has.
func (e edits) addTopic(t *Topic) {
	old := e.prev.Topics[t.ID]
	if old != nil && old.Name == t.Name && maps.Equal(old.Configs, t.Configs) &&
		slices.Equal(old.FirstEpochs, t.FirstEpochs) {
		return
	}

	next := *t
	next.Partitions = nil
	if old != nil {
		next.Partitions = slices.Clone(old.Partitions)
	}
	e.topics[t.ID] = &next
}

// addPartition puts p into its topic, which it copies from prev if p is its first change. It
// returns an error if there is no such topic, or if p would leave a gap.
func (e edits) addPartition(p *Partition) error {
	i := int(p.TopicPartition.Partition)
	t := e.topics[p.TopicID]
	if t == nil {
		old := e.prev.Topics[p.TopicID]
		if old == nil {
			return fmt.Errorf("partition %d of topic %s, which is not there", i, p.TopicID)
		}
		if i < len(old.Partitions) && old.Partitions[i].equal(p) {
			return nil
		}

		next := *old
		next.Partitions = slices.Clone(old.Partitions)
		t = &next
		e.topics[p.TopicID] = t
	}

	// The partitions of a topic come in ascending order: a new one can only be the next.
	switch n := len(t.Partitions); {
	case i > n:
		return fmt.Errorf("topic %s (%s) has partition %d where %d should be", t.Name, t.ID, i, n)
	case i == n:
		t.Partitions = append(t.Partitions, p)
	case !t.Partitions[i].equal(p):
		t.Partitions[i] = p
	}
	return nil
}

// equal returns true if p and q are the same in every field.
func (p *Partition) equal(q *Partition) bool {
	return p == q || p.TopicPartition == q.TopicPartition &&
		p.Leader == q.Leader && p.LeaderEpoch == q.LeaderEpoch && p.PartitionEpoch == q.PartitionEpoch &&
		slices.Equal(p.Replicas, q.Replicas) && slices.Equal(p.ISR, q.ISR) &&
		slices.Equal(p.ELR, q.ELR) && slices.Equal(p.LastKnownELR, q.LastKnownELR) &&
		slices.Equal(p.Adding, q.Adding) && slices.Equal(p.Removing, q.Removing) && p.MoveReason == q.MoveReason &&
		slices.Equal(p.Dirs, q.Dirs) && p.Recovery == q.Recovery && p.LogStartOffset == q.LogStartOffset &&
		p.BucketInSync == q.BucketInSync && p.CompactedOffset == q.CompactedOffset
}
