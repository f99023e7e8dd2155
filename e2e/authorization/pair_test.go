//go:build e2e

package authorization

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
)

// A pair is the two brokers, with the same users, ACLs and topics.
type pair struct {
	kafka, here string            // addresses
	versions    map[int16][]int16 // that both serve
	topics      map[string][16]byte
	ids         map[[16]byte][16]byte // of topics, by Kafka's
	tokens      map[string]tokens     // by the broker's address
}

// administrator is a super user who makes what the others ask for.
var administrator = &user{grant: Administrator}

// start runs both brokers, and makes in them what the users ask for.
func start(t *testing.T, users []*user) *pair {
	t.Helper()
	var names []string
	for _, u := range users {
		names = append(names, u.name())
	}

	// The heartbeat that asks Kafka for an assignment gets it.
	p := &pair{tokens: map[string]tokens{}}
	p.kafka, p.here = Start(t, names, "group.consumer.assignment.interval.ms=0",
		"share.coordinator.state.topic.num.partitions=1", "share.coordinator.state.topic.replication.factor=1",
		"share.coordinator.state.topic.min.isr=1")
	if err := p.prepare(users); err != nil {
		t.Fatal(err)
	}
	return p
}

// session opens connections for a user.
func (p *pair) session(u *user) *session {
	s := &session{user: u, ids: compare.NewIDs(), topics: p.topics,
		kafka: &link{addr: p.kafka, name: u.name(), tokens: p.tokens[p.kafka]},
		here:  &link{addr: p.here, name: u.name(), tokens: p.tokens[p.here]}}
	for kafka, here := range p.ids {
		s.ids.Bind("topic", kafka, here)
	}
	return s
}

// prepare makes the tokens, ACLs and topics of all users, and finds out what both brokers serve.
func (p *pair) prepare(users []*user) error {
	topics := kmsg.NewPtrCreateTopicsRequest()
	topics.SetVersion(7)
	topics.TimeoutMillis = 60_000
	for _, u := range users {
		for _, name := range []string{used, forbidden} {
			topic := kmsg.NewCreateTopicsRequestTopic()
			topic.Topic = u.own(name)
			topic.NumPartitions = 1
			topic.ReplicationFactor = 1
			topics.Topics = append(topics.Topics, topic)
		}
	}

	root := p.session(administrator)
	defer root.close()
	if err := switchOff(root.kafka, "streams.version"); err != nil {
		return err
	}
	var known []map[string][16]byte
	for _, l := range []*link{root.kafka, root.here} {
		if err := p.negotiate(l); err != nil {
			return err
		}
		if err := l.warm(); err != nil {
			return err
		}

		// ACLs name tokens by their ids. A broker that shows the ACLs knows the tokens, too.
		issued, err := l.issueTokens(users)
		if err != nil {
			return err
		}
		p.tokens[l.addr] = issued
		acls := kmsg.NewPtrCreateACLsRequest()
		acls.SetVersion(3)
		for _, u := range users {
			acls.Creations = append(acls.Creations, u.acls(issued)...)
		}

		for _, req := range []kmsg.Request{acls, topics} {
			if _, err := l.decoded(req); err != nil {
				return err
			}
		}
		ids, err := l.awaitReady(len(acls.Creations), topics.Topics)
		if err != nil {
			return err
		}
		known = append(known, ids)
	}

	p.topics = known[0]
	p.ids = map[[16]byte][16]byte{}
	for name, id := range p.topics {
		p.ids[id] = known[1][name]
	}
	return nil
}

// negotiate keeps the versions that a broker advertises, of those that the one before does.
func (p *pair) negotiate(l *link) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.SetVersion(3)
	req.ClientSoftwareName = "varve"
	req.ClientSoftwareVersion = "1.0"
	answer, err := l.decoded(req)
	if err != nil {
		return err
	}
	known := p.versions
	p.versions = map[int16][]int16{}
	for _, k := range answer.(*kmsg.ApiVersionsResponse).ApiKeys {
		for v := k.MinVersion; v <= k.MaxVersion; v++ {
			if known == nil || slices.Contains(known[k.ApiKey], v) {
				p.versions[k.ApiKey] = append(p.versions[k.ApiKey], v)
			}
		}
		if len(p.versions[k.ApiKey]) == 0 {
			return fmt.Errorf("%s has no version of %s that Kafka has", l.addr, kmsg.NameForKey(k.ApiKey))
		}
	}
	return nil
}

// switchOff takes features from Kafka that Varve does not have.
func switchOff(kafka *link, features ...string) error {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.SetVersion(1)
	req.TimeoutMillis = 10_000
	for _, name := range features {
		req.FeatureUpdates = append(req.FeatureUpdates, kmsg.UpdateFeaturesRequestFeatureUpdate{Feature: name,
			UpgradeType: 2}) // a safe downgrade
	}
	answer, err := kafka.decoded(req)
	if err != nil {
		return err
	}
	if answer.(*kmsg.UpdateFeaturesResponse).ErrorCode != 0 {
		return fmt.Errorf("Kafka keeps %v: %s", features, show(answer))
	}
	return nil
}

// warm ends when there are coordinators. Kafka makes their topics when one is first looked for.
func (l *link) warm() error {
	for kind := range int8(2) {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorKey = "warm"
		find.CoordinatorType = kind
		find.SetVersion(3)
		if _, err := l.until(find, func(r kmsg.Response) bool { return !compare.Busy(r) }); err != nil {
			return err
		}
	}

	// Kafka's first producer gets the id 0, which stands for none in some answers.
	producer := kmsg.NewPtrInitProducerIDRequest()
	producer.SetVersion(4)
	producer.ProducerID = -1
	producer.ProducerEpoch = -1
	_, err := l.until(producer, func(r kmsg.Response) bool { return !compare.Busy(r) })
	return err
}

// awaitReady ends when a broker knows all ACLs and leads all topics. It returns the topics' ids.
func (l *link) awaitReady(acls int, topics []kmsg.CreateTopicsRequestTopic) (map[string][16]byte, error) {
	describe := kmsg.NewPtrDescribeACLsRequest()
	describe.SetVersion(3)
	describe.ResourceType = 1
	describe.ResourcePatternType = 1
	describe.Operation = 1
	describe.PermissionType = 1
	if _, err := l.until(describe, func(r kmsg.Response) bool {
		seen := 0
		for _, resource := range r.(*kmsg.DescribeACLsResponse).Resources {
			seen += len(resource.ACLs)
		}
		return seen == acls
	}); err != nil {
		return nil, err
	}

	meta := kmsg.NewPtrMetadataRequest()
	list := kmsg.NewPtrListOffsetsRequest()
	meta.SetVersion(10)
	list.SetVersion(4)
	for _, topic := range topics {
		meta.Topics = append(meta.Topics, kmsg.MetadataRequestTopic{Topic: &topic.Topic})
		list.Topics = append(list.Topics, kmsg.ListOffsetsRequestTopic{Topic: topic.Topic,
			Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -2}}})
	}
	ready := func(r kmsg.Response) bool { return !compare.HasError(reflect.ValueOf(r), 3, 5, 6) }
	if _, err := l.until(list, ready); err != nil {
		return nil, err
	}
	answer, err := l.until(meta, ready)
	if err != nil {
		return nil, err
	}
	ids := map[string][16]byte{}
	for _, topic := range answer.(*kmsg.MetadataResponse).Topics {
		ids[*topic.Topic] = topic.TopicID
	}
	return ids, nil
}

// furnish makes what a user's questions are about, in the name of the administrator: a group with
// offsets, one with a member, share groups, and a transactional id with a producer.
func (p *pair) furnish(s *session) error {
	root := p.session(administrator)
	root.ids = s.ids
	defer root.close()

	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.SetVersion(8)
	commit.Group = s.user.own(used)
	commit.Generation = -1
	join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	join.SetVersion(1)
	join.Group = s.user.own(joined)
	join.MemberID = "BBBBBBBBBBBBBBBBBBBBBB"
	join.RebalanceTimeoutMillis = 10_000
	join.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, name := range []string{used, forbidden} {
		commit.Topics = append(commit.Topics, kmsg.OffsetCommitRequestTopic{Topic: s.user.own(name),
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5, LeaderEpoch: -1}}})
		join.SubscribedTopicNames = append(join.SubscribedTopicNames, s.user.own(name))
	}
	begin := kmsg.NewPtrInitProducerIDRequest()
	begin.SetVersion(4)
	begin.TransactionalID = new(s.user.own(used))
	begin.TransactionTimeoutMillis = 60_000
	begin.ProducerID = -1
	begin.ProducerEpoch = -1
	for _, req := range append(s.shareSetup(), commit, join, begin) {
		answer, err := root.prepared(req)
		if err != nil {
			return err
		}
		if producer, ok := answer.(*kmsg.InitProducerIDResponse); ok {
			s.producer = producer.ProducerID
		}
	}
	return nil
}
