//go:build e2e

package differential

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testwait"
)

// A topic is one that the sequence made, or a name that it only heard of.
type topic struct {
	name       string
	id         [16]byte // Kafka's
	partitions int
}

// topic is mostly one that exists.
func (s *sequence) topic() *topic {
	if len(s.topics) == 0 || s.chance(20) {
		return &topic{name: s.hostileName(), id: [16]byte{3: 7}, partitions: 1}
	}
	return s.topics[s.IntN(len(s.topics))]
}

// some are up to n different topics.
func (s *sequence) some(n int) []*topic {
	var all []*topic
	for range 1 + s.IntN(n) {
		t := s.topic()
		if !slices.ContainsFunc(all, func(other *topic) bool { return other.name == t.name || other.id == t.id }) {
			all = append(all, t)
		}
	}
	return all
}

// configs are settings with values that are right, and some that are not. Codecs are left out: two
// compressors make batches of different sizes, and what fits into an answer would differ.
var configs = []struct {
	name   string
	values []string
}{
	{"cleanup.policy", []string{"compact", "delete", "nonsense", "", "delete,nonsense"}},
	{"compression.type", []string{"producer", "uncompressed", "none"}},
	{"max.message.bytes", []string{"150", "1000", "100000", "-1", "x"}},
	{"message.timestamp.type", []string{"LogAppendTime", "CreateTime", "createtime"}},
	{"message.timestamp.before.max.ms", []string{"7200000", "-1"}},
	{"message.timestamp.after.max.ms", []string{"3600000", "-1"}},
	{"retention.ms", []string{"-1", "86400000", "-2", "1.5"}},
	{"retention.bytes", []string{"-1", "100000000"}},
	{"segment.bytes", []string{"1048576", "100"}},
	{"min.insync.replicas", []string{"1", "2", "0"}},
	{"flush.messages", []string{"1", "0"}},
	{"no.such.config", []string{"1"}},
}

func (s *sequence) config() (name string, value *string) {
	c := configs[s.IntN(len(configs))]
	if s.chance(30) {
		return c.name, nil
	}
	v := c.values[s.IntN(len(c.values))]
	if s.chance(2) {
		v = c.values[0]
	}
	return c.name, &v
}

func (s *sequence) createTopic() {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 10000
	req.ValidateOnly = s.chance(20)
	for range 1 + s.IntN(4)/3 {
		req.Topics = append(req.Topics, s.newTopic())
	}
	answer, ok := s.ask(req, "").(*kmsg.CreateTopicsResponse)
	if !ok || req.ValidateOnly {
		return
	}
	for _, t := range answer.Topics {
		i := slices.IndexFunc(req.Topics, func(r kmsg.CreateTopicsRequestTopic) bool { return r.Topic == t.Topic })
		if t.ErrorCode != 0 || i < 0 {
			continue
		}
		partitions := int(max(req.Topics[i].NumPartitions, 1))
		if n := len(req.Topics[i].ReplicaAssignment); n > 0 {
			partitions = n
		}
		s.topics = append(s.topics, &topic{t.Topic, s.wait(t.Topic, partitions), partitions})
	}
}

// newTopic describes a topic to make, with its partitions counted or, sometimes, assigned.
func (s *sequence) newTopic() kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic = s.prefix + string(rune('a'+s.IntN(6)))
	t.NumPartitions = int32(1 + s.IntN(3))
	t.ReplicationFactor = 1
	if s.chance(8) {
		t.NumPartitions = pick[int32](s, -1, -1, 0, -2)
		t.ReplicationFactor = pick[int16](s, -1, 1, 2, 0)
	}
	if s.chance(12) {
		t.NumPartitions = -1
		t.ReplicationFactor = -1
		for p := range 1 + s.IntN(2) {
			t.ReplicaAssignment = append(t.ReplicaAssignment,
				kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: []int32{1}})
		}
	}
	for range s.IntN(3) {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = s.config()
		t.Configs = append(t.Configs, c)
	}
	return t
}

func (s *sequence) deleteTopic() {
	if len(s.topics) < 2 {
		return
	}
	t := s.topic()
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis = 10000
	req.TopicNames = []string{t.name}
	one := kmsg.DeleteTopicsRequestTopic{Topic: &t.name}
	if s.chance(2) {
		one = kmsg.DeleteTopicsRequestTopic{TopicID: t.id}
	}
	req.Topics = append(req.Topics, one)
	if s.chance(10) {
		req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &t.name})
	}

	answer, ok := s.ask(req, "").(*kmsg.DeleteTopicsResponse)
	if !ok {
		return
	}
	for _, t := range answer.Topics {
		i := slices.IndexFunc(s.topics, func(known *topic) bool { return t.Topic != nil && known.name == *t.Topic })
		if t.ErrorCode == 0 && i >= 0 {
			s.wait(*t.Topic, 0)
			s.topics = slices.Delete(s.topics, i, i+1)
		}
	}
}

func (s *sequence) createPartitions() {
	t := s.topic()
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.TimeoutMillis = 10000
	req.ValidateOnly = s.chance(8)
	part := kmsg.NewCreatePartitionsRequestTopic()
	part.Topic = t.name
	part.Count = int32(t.partitions + s.IntN(3))
	if s.chance(6) {
		part.Assignment = []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1}}}
	}
	req.Topics = append(req.Topics, part)
	answer, ok := s.ask(req, "").(*kmsg.CreatePartitionsResponse)
	if !ok || req.ValidateOnly {
		return
	}
	for _, done := range answer.Topics {
		for _, known := range s.topics {
			if known.name == done.Topic && done.ErrorCode == 0 {
				known.partitions = int(req.Topics[0].Count)
				s.wait(known.name, known.partitions)
			}
		}
	}
}

func (s *sequence) metadata() {
	req := kmsg.NewPtrMetadataRequest()
	s.version(req)
	ids := req.Version >= 12 && s.chance(3)
	for _, t := range s.some(3) {
		one := kmsg.MetadataRequestTopic{Topic: &t.name}
		if ids {
			one = kmsg.MetadataRequestTopic{TopicID: t.id}
		}
		req.Topics = append(req.Topics, one)
	}
	if s.chance(10) {
		req.Topics = nil
	}
	// Versions below 4 create what they ask for: a topic that nobody told us about.
	if what := ""; req.Version >= 4 {
		if s.chance(6) {
			what = s.mutate(req)
		}
		req.AllowAutoTopicCreation = false
		s.send(req, what)
	}
}

func (s *sequence) describeTopicPartitions() {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.ResponsePartitionLimit = pick[int32](s, 2000, 2000, 1, 2, 0)
	for _, t := range s.some(3) {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: t.name})
	}
	what := ""
	if s.chance(5) {
		what = "cursor"
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: req.Topics[0].Topic, Partition: int32(s.IntN(2))}
	}
	s.ask(req, what)
}

const topicResource = kmsg.ConfigResourceTypeTopic

func (s *sequence) describeConfigs() {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.IncludeSynonyms = s.chance(3)
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType = topicResource
	r.ResourceName = s.topic().name
	for range s.IntN(4) {
		name, _ := s.config()
		r.ConfigNames = append(r.ConfigNames, name)
	}
	req.Resources = append(req.Resources, r)
	s.ask(req, "")
}

func (s *sequence) alterConfigs() {
	t := s.topic()
	if s.chance(4) {
		s.ask(s.replaceConfigs(t), "")
	} else {
		s.ask(s.changeConfigs(t), "")
	}
	s.awaitSettings(t)
}

// replaceConfigs is the older request: a setting that it does not name gets its default again.
func (s *sequence) replaceConfigs(t *topic) *kmsg.AlterConfigsRequest {
	req := kmsg.NewPtrAlterConfigsRequest()
	req.ValidateOnly = s.chance(6)
	r := kmsg.NewAlterConfigsRequestResource()
	r.ResourceType = topicResource
	r.ResourceName = t.name
	for range s.IntN(3) {
		c := kmsg.NewAlterConfigsRequestResourceConfig()
		c.Name, c.Value = s.config()
		r.Configs = append(r.Configs, c)
	}
	req.Resources = append(req.Resources, r)
	return req
}

func (s *sequence) changeConfigs(t *topic) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = s.chance(6)
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType = topicResource
	r.ResourceName = t.name
	for range 1 + s.IntN(2) {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value = s.config()
		c.Op = kmsg.IncrementalAlterConfigOp(pick(s, 0, 0, 0, 1, 2, 3))
		r.Configs = append(r.Configs, c)
	}
	req.Resources = append(req.Resources, r)
	return req
}

// awaitSettings waits until Kafka shows the settings of a topic that Varve has at once. When they
// never agree the next answers will tell.
func (s *sequence) awaitSettings(t *topic) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.SetVersion(1)
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: topicResource, ResourceName: t.name}}
	settings := func(r kmsg.Response) map[string]string {
		set := map[string]string{}
		for _, c := range r.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig && c.Value != nil {
				set[c.Name] = *c.Value
			}
		}
		return set
	}
	want := settings(must(s.admin.here.try(req)))
	testwait.Poll(2*time.Second, time.Millisecond,
		func() bool { return maps.Equal(settings(must(s.admin.kafka.try(req))), want) })
	s.changeAnother()
}

const (
	groupResource = 32
	markerGroup   = "settings" // after the sequence's prefix; only Kafka has it
)

// changeAnother changes a setting that nobody uses and waits until Kafka shows it. Kafka shows a
// change first and then tells logs and groups, one change after the other: when a later one is
// seen, they know the earlier one.
func (s *sequence) changeAnother() {
	s.changes++
	value := strconv.Itoa(45000 + s.changes)
	name := s.prefix + markerGroup
	change := kmsg.NewPtrIncrementalAlterConfigsRequest()
	change.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: groupResource, ResourceName: name,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "consumer.session.timeout.ms",
			Value: &value}}}}
	must(s.admin.kafka.try(change))
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.SetVersion(1)
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: groupResource, ResourceName: name,
		ConfigNames: []string{"consumer.session.timeout.ms"}}}
	must(s.admin.kafka.await(req, func(r kmsg.Response) bool {
		configs := r.(*kmsg.DescribeConfigsResponse).Resources[0].Configs
		return len(configs) == 1 && configs[0].Value != nil && *configs[0].Value == value
	}))
}

func (s *sequence) electLeaders() {
	t := s.topic()
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = 5000
	req.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: t.name, Partitions: []int32{s.partition(t)}}}
	s.ask(req, "")
}

func (s *sequence) reassign() {
	t := s.topic()
	if s.chance(2) {
		req := kmsg.NewPtrListPartitionReassignmentsRequest()
		req.TimeoutMillis = 5000
		req.Topics = []kmsg.ListPartitionReassignmentsRequestTopic{{Topic: t.name, Partitions: []int32{s.partition(t)}}}
		s.ask(req, "")
		return
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = 5000
	part := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	part.Partition = s.partition(t)
	part.Replicas = pick(s, []int32{1}, nil, []int32{}, []int32{1, 1}, []int32{2},
		[]int32{-1})
	req.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: t.name,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{part}}}
	s.ask(req, "")
}

// cleanUp deletes what the sequence made, so that thousands of them fit into one broker.
func (s *sequence) cleanUp() {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.SetVersion(5)
	req.TimeoutMillis = 10000
	for _, t := range s.topics {
		req.TopicNames = append(req.TopicNames, t.name)
	}
	s.send(req, "")
}
