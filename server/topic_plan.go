package server

import (
	"hash/fnv"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/cluster/planner"
	"varve/internal/config"
	"varve/internal/protocol/kafkaerr"
	"varve/internal/replication/topicdefaults"
	"varve/metadata"
)

// maxNewPartitions bounds the partitions that one request may make, as Kafka's controller does.
const maxNewPartitions = 10_000

var errExcessive = kafkaerr.New(kerr.PolicyViolation,
	"Excessively large number of partitions per request. The limit is %d.", maxNewPartitions)

// A topicPlan checks topics to create against the image, and places their partitions.
type topicPlan struct {
	image       *metadata.Image
	broker      *config.Broker
	placer      *metadata.Placer    // nil until it is needed
	metricNames map[string]string   // of the topics that there are, with their names
	excessive   bool                // there are more topics than one request may make
	partitions  int                 // of all topics
	topics      []metadata.NewTopic // those without a failure, in the order of the request
	failed      map[string]error
}

// newTopicPlan returns a plan for a request of that many topics.
func newTopicPlan(im *metadata.Image, b *config.Broker, topics int) *topicPlan {
	p := &topicPlan{image: im, broker: b, failed: map[string]error{}, excessive: topics > maxNewPartitions,
		metricNames: make(map[string]string, len(im.ByName))}
	for name := range im.ByName {
		p.metricNames[metricName(name)] = name
	}
	return p
}

// add plans one topic, or notes why it cannot be made.
func (p *topicPlan) add(t kmsg.CreateTopicsRequestTopic) {
	planned, err := p.plan(t)
	if err != nil {
		p.failed[t.Topic] = err
		return
	}
	p.topics = append(p.topics, planned)
}

// evenOut spares the planned topics the moves that would follow their creation.
func (p *topicPlan) evenOut() {
	if p.placer == nil || len(p.image.Brokers) < 2 || planner.ModeOf(p.image, p.broker.Balance.Mode) != planner.Full {
		return
	}
	for i, assignment := range planner.EvenOut(p.image, p.topics) {
		p.topics[i].Assignment = assignment
	}
}

// charge takes the partitions of the planned topics from a client's quota, and drops the topics for
// which there is nothing left (see bill.chargeMutations).
func (p *topicPlan) charge(b *bill, strict bool) {
	p.topics = slices.DeleteFunc(p.topics, func(t metadata.NewTopic) bool {
		err := b.chargeMutations(len(t.Assignment), strict)
		if err != nil {
			p.failed[t.Name] = err
		}
		return err != nil
	})
}

// plan checks one topic and returns it with the replicas of its partitions. It checks in Kafka's
// order: name, configuration, assignment or counts.
func (p *topicPlan) plan(t kmsg.CreateTopicsRequestTopic) (n metadata.NewTopic, err error) {
	if p.excessive {
		return n, errExcessive
	}
	if err := checkNewTopicName(p.image, p.metricNames, t.Topic); err != nil {
		return n, err
	}

	n.Name = t.Topic
	n.Configs = make(map[string]string, len(t.Configs))
	for _, c := range t.Configs {
		if c.Value == nil {
			return n, kafkaerr.New(kerr.InvalidConfig, "Null value not supported for topic configs: %s", c.Name)
		}
		if config.IsReserved(c.Name) {
			return n, kafkaerr.New(kerr.InvalidConfig, "Only varve mirror sets %s.", c.Name)
		}
		n.Configs[c.Name] = cleanValue(metadata.ConfigResource{Topic: t.Topic}, c.Name, *c.Value)
	}

	n.Configs = topicdefaults.Add(p.broker, n.Configs)
	if err := checkTopicConfigs(p.image, p.broker, n.Configs); err != nil {
		return n, kafkaerr.New(kerr.InvalidConfig, "%w", err)
	}

	if err := checkFlush(p.broker, nil, n.Configs); err != nil {
		return n, err
	}

	if n.Manual = len(t.ReplicaAssignment) > 0; n.Manual {
		n.Assignment, err = p.checkAssignment(t)
	} else {
		n.Assignment, err = p.place(t, n.Configs)
	}
	if err != nil {
		return n, err
	}

	// The bound is for all topics of the request together. The topic that takes the sum beyond it
	// fails, and so does each later one. The earlier ones stay in the plan.
	p.partitions += len(n.Assignment)
	if p.partitions > maxNewPartitions {
		return n, errExcessive
	}
	return n, nil
}

// place lets the placement rule choose the replicas.
func (p *topicPlan) place(t kmsg.CreateTopicsRequestTopic, configs map[string]string) ([][]metadata.BrokerID, error) {
	partitions := t.NumPartitions
	replicas := int32(t.ReplicationFactor)

	// -1 asks for the default of the broker (KIP-464).
	if partitions == -1 {
		partitions = max(p.broker.NumPartitions, 1)
	}
	if replicas == -1 {
		replicas = max(p.broker.DefaultReplicationFactor, 1)
	}

	switch {
	case replicas <= 0:
		return nil, kafkaerr.New(kerr.InvalidReplicationFactor,
			"Replication factor must be larger than 0, or -1 to use the default value.")
	case partitions <= 0:
		return nil, kafkaerr.New(kerr.InvalidPartitions,
			"Number of partitions was set to an invalid non-positive value.")
	case partitions > maxNewPartitions:
		return nil, errExcessive
	}
	if err := checkAccepting(p.image, int(replicas)); err != nil {
		return nil, kafkaerr.New(kerr.InvalidReplicationFactor, "Unable to replicate the partition %d time(s): %s",
			replicas, kafkaerr.Sentence(err))
	}
	if p.placer == nil {
		p.placer = metadata.NewPlacer(p.image)
	}
	p.placer.Extend(&metadata.Topic{Configs: configs})
	return placeReplicas(p.placer, t.Topic, 0, int(partitions), int(replicas))
}

// placeReplicas places partitions [from, from+partitions). The name of the topic breaks ties.
func placeReplicas(pl *metadata.Placer, topic string, from, partitions, replicas int) ([][]metadata.BrokerID, error) {
	h := fnv.New32a()
	h.Write([]byte(topic))
	return pl.Place(from, partitions, replicas, int(h.Sum32()>>1))
}

// checkAssignment checks the assignment that the client gave, and returns it by partition.
func (p *topicPlan) checkAssignment(t kmsg.CreateTopicsRequestTopic) ([][]metadata.BrokerID, error) {
	if t.ReplicationFactor != -1 {
		return nil, kafkaerr.New(kerr.InvalidRequest,
			"A manual partition assignment was specified, but replication factor was not set to -1.")
	}
	if t.NumPartitions != -1 {
		return nil, kafkaerr.New(kerr.InvalidRequest,
			"A manual partition assignment was specified, but numPartitions was not set to -1.")
	}

	// The client may name the partitions in any order, but must not leave one out.
	assignment := make([][]metadata.BrokerID, len(t.ReplicaAssignment))
	for _, a := range t.ReplicaAssignment {
		if a.Partition < 0 || int(a.Partition) >= len(assignment) {
			return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
				"partitions should be a consecutive 0-based integer sequence")
		}
		if assignment[a.Partition] != nil {
			return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
				"Found multiple manual partition assignments for partition %d", a.Partition)
		}

		replicas, err := checkReplicas(p.image, int(a.Partition), a.Replicas)
		if err != nil {
			return nil, err
		}
		assignment[a.Partition] = replicas
	}
	return assignment, checkFactor(assignment, len(assignment[0]))
}

// checkReplicas checks the replicas that a client gave for one partition: not none, registered
// brokers, each once, at least one of them alive.
func checkReplicas(im *metadata.Image, partition int, ids []int32) ([]metadata.BrokerID, error) {
	if len(ids) == 0 {
		return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
			"The manual partition assignment includes an empty replica list.")
	}

	replicas := make([]metadata.BrokerID, 0, len(ids))
	alive := false
	for _, n := range ids {
		id := metadata.BrokerID(n)
		if im.Brokers[id] == nil {
			return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes broker %d, but no such broker is registered.", n)
		}
		if slices.Contains(replicas, id) {
			return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes the broker %d more than once.", n)
		}

		replicas = append(replicas, id)
		alive = alive || im.Live(id)
	}

	// With none of its replicas alive the partition would have no leader.
	if !alive {
		return nil, kafkaerr.New(kerr.InvalidReplicaAssignment,
			"All brokers specified in the manual partition assignment for partition %d are fenced or in controlled "+
				"shutdown.", partition)
	}
	return replicas, nil
}

// checkFactor refuses an assignment in which a partition does not have as many replicas as factor
// says.
func checkFactor(assignment [][]metadata.BrokerID, factor int) error {
	for _, replicas := range assignment {
		if len(replicas) != factor {
			return kafkaerr.New(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes a partition with %d replica(s), but this is not "+
					"consistent with previous partitions, which have %d replica(s).", len(replicas), factor)
		}
	}
	return nil
}

// describe fills in the answer for a topic that was created.
func (p *topicPlan) describe(t *kmsg.CreateTopicsResponseTopic, id metadata.TopicID, n metadata.NewTopic,
	self metadata.BrokerID) {
	t.TopicID = id
	t.NumPartitions = int32(len(n.Assignment))
	t.ReplicationFactor = int16(len(n.Assignment[0]))

	for _, v := range topicConfigs(p.broker, p.image, self, n.Configs) {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name = v.def.Name
		c.Value = v.wireValue()
		c.Source = int8(v.source())
		c.ReadOnly = v.foreign
		c.IsSensitive = v.sensitive()
		t.Configs = append(t.Configs, c)
	}
}
