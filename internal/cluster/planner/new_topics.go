package planner

import (
	"github.com/google/uuid"

	"varve/internal/config"
	"varve/metadata"
)

// EvenOut returns the assignments of topics that are about to be created, with the changes that
// balancing would make right afterwards: now they cost nothing. metadata.Placer is greedy, and may be
// off by a replica. Manual assignments stay as they are.
func EvenOut(im *metadata.Image, topics []metadata.NewTopic) [][][]metadata.BrokerID {
	c := newCluster(Input{Image: im})
	c.topics, c.partitions = nil, nil // they count, and do not move
	for _, n := range topics {
		from := &metadata.Topic{Name: n.Name}
		for _, replicas := range n.Assignment {
			from.Partitions = append(from.Partitions, &metadata.Partition{Leader: replicas[0], Replicas: replicas,
				ISR: replicas, Dirs: make([]uuid.UUID, len(replicas))})
		}
		t := c.newTopic(from)
		t.pinned = n.Manual
		t.leaderRack = n.Configs[config.LeaderRack]
		c.topics = append(c.topics, t)
	}
	c.countTopics()
	c.balanceReplicas()
	c.balanceLeaders()

	out := make([][][]metadata.BrokerID, len(topics))
	for i, t := range c.topics {
		for _, p := range t.partitions {
			out[i] = append(out[i], ids(p.replicas))
		}
	}
	return out
}
