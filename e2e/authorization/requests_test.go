//go:build e2e

package authorization

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/commitlog/record"
)

// A question is one request that each user sends.
type question struct {
	key  int16
	what string // what is special about it, in a word
	// adjust changes a request that names everything that there is for the user. Its version is
	// set.
	adjust func(s *session, req kmsg.Request)
}

// ask makes a question of an API.
func ask[R kmsg.Request](what string, adjust func(s *session, req R)) question {
	var api R
	return question{key: api.Key(), what: what, adjust: func(s *session, req kmsg.Request) { adjust(s, req.(R)) }}
}

// special are the questions that take more than names, in the order in which they are asked: those
// that end something come last. Other APIs are asked before them, with names alone.
var special = []question{
	ask("", func(s *session, r *kmsg.ProduceRequest) {
		r.TransactionID = nil
		r.Acks = -1
		putRecords(r, record.NewBuilder())
	}),
	ask("", func(s *session, r *kmsg.FetchRequest) {
		r.SessionEpoch = -1
		r.MaxBytes = 1 << 20
	}),
	ask("as a follower", func(s *session, r *kmsg.FetchRequest) {
		r.SessionEpoch = -1
		r.MaxBytes = 1 << 20
		if r.Version < 15 {
			r.ReplicaID = 1
		} else {
			r.ReplicaState.ID = 1
		}
	}),
	ask("", func(s *session, r *kmsg.MetadataRequest) {
		nameTopics(r)
		if r.Version < 4 { // it would be made
			r.Topics = slices.Delete(r.Topics, 1, 2)
		}
	}),
	ask("by id", func(s *session, r *kmsg.MetadataRequest) {
		for i := range r.Topics {
			if r.Version >= 12 {
				r.Topics[i].Topic = nil
			} else {
				r.Topics[i].TopicID = [16]byte{}
			}
		}
		if r.Version < 12 {
			r.Topics = r.Topics[:1]
		}
	}),
	ask("all", func(s *session, r *kmsg.MetadataRequest) { r.Topics = nil }),
	ask("may create", func(s *session, r *kmsg.MetadataRequest) {
		nameTopics(r)
		r.AllowAutoTopicCreation = true
		r.Topics = r.Topics[:1]
		r.Topics[0].Topic = new(s.user.own(fmt.Sprint(made, r.Version)))
	}),
	ask("", func(s *session, r *kmsg.OffsetCommitRequest) { r.Generation = -1 }),
	ask("all", func(s *session, r *kmsg.OffsetFetchRequest) {
		r.Topics = nil
		for i := range r.Groups {
			r.Groups[i].Topics = nil
		}
	}),
	ask("", func(s *session, r *kmsg.OffsetFetchRequest) {}),
	ask("", func(s *session, r *kmsg.FindCoordinatorRequest) {}),
	ask("of transactions", func(s *session, r *kmsg.FindCoordinatorRequest) { r.CoordinatorType = 1 }),
	ask("", func(s *session, r *kmsg.JoinGroupRequest) {
		r.MemberID = "nobody" // or it would become a member
		r.SessionTimeoutMillis = 10_000
		r.RebalanceTimeoutMillis = 10_000
		r.ProtocolType = "consumer"
		r.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	}),
	ask("", func(s *session, r *kmsg.SyncGroupRequest) {
		r.ProtocolType = new("consumer")
		r.Protocol = new("range")
	}),
	ask("", func(s *session, r *kmsg.CreateTopicsRequest) { describeNewTopics(s, r) }),
	ask("one is there", func(s *session, r *kmsg.CreateTopicsRequest) {
		describeNewTopics(s, r)
		r.Topics[0].Topic = s.user.own(used)
	}),
	ask("idempotent", func(s *session, r *kmsg.InitProducerIDRequest) {
		r.TransactionalID = nil
		r.ProducerID = -1
		r.ProducerEpoch = -1
	}),
	ask("", func(s *session, r *kmsg.WriteTxnMarkersRequest) {}),
	ask("", func(s *session, r *kmsg.DescribeACLsRequest) {
		r.ResourceType = 1
		r.ResourcePatternType = 1 // any
		r.Operation = 1
		r.PermissionType = 1
		r.Principal = new("User:" + s.user.name())
	}),
	ask("", func(s *session, r *kmsg.CreateACLsRequest) {
		r.Creations = []kmsg.CreateACLsRequestCreation{
			(&user{on: onTopic, grant: "of-" + grant(s.user.name())}).allow(onTopic, "x", kmsg.ACLOperationRead)}
	}),
	ask("", func(s *session, r *kmsg.DeleteACLsRequest) {
		filter := kmsg.NewDeleteACLsRequestFilter()
		filter.ResourceType = 1
		filter.ResourcePatternType = 1
		filter.Operation = 1
		filter.PermissionType = 1
		filter.Principal = new("User:topic-of-" + s.user.name())
		r.Filters = []kmsg.DeleteACLsRequestFilter{filter}
	}),
	ask("", func(s *session, r *kmsg.DescribeDelegationTokenRequest) { r.Owners = s.user.owners() }),
	ask("all", func(s *session, r *kmsg.DescribeDelegationTokenRequest) { r.Owners = nil }),
	ask("", func(s *session, r *kmsg.CreateDelegationTokenRequest) { r.Renewers = nil }),
	ask("for another", func(s *session, r *kmsg.CreateDelegationTokenRequest) {
		r.Renewers = nil
		setOwner(r, s.user.own(used))
	}),
	ask("for a third", func(s *session, r *kmsg.CreateDelegationTokenRequest) {
		r.Renewers = nil
		setOwner(r, s.user.own(forbidden))
	}),
	ask("", func(s *session, r *kmsg.RenewDelegationTokenRequest) {
		r.HMAC = []byte(s.user.own(used))
		r.RenewTimeMillis = time.Hour.Milliseconds()
	}),
	ask("as a renewer", func(s *session, r *kmsg.RenewDelegationTokenRequest) {
		r.HMAC = []byte(s.user.own(joined))
		r.RenewTimeMillis = time.Hour.Milliseconds()
	}),
	ask("", func(s *session, r *kmsg.ExpireDelegationTokenRequest) {
		r.HMAC = []byte(s.user.own(used))
		r.ExpiryPeriodMillis = time.Hour.Milliseconds()
	}),
	ask("as a renewer", func(s *session, r *kmsg.ExpireDelegationTokenRequest) {
		r.HMAC = []byte(s.user.own(joined))
		r.ExpiryPeriodMillis = time.Hour.Milliseconds()
	}),
	ask("", func(s *session, r *kmsg.DescribeConfigsRequest) {
		r.Resources = nil
		for _, one := range configured(s) {
			resource := kmsg.NewDescribeConfigsRequestResource()
			resource.ResourceType = one.kind
			resource.ResourceName = one.name
			resource.ConfigNames = []string{one.setting}
			r.Resources = append(r.Resources, resource)
		}
	}),
	ask("", func(s *session, r *kmsg.AlterConfigsRequest) {
		r.Resources = nil
		for _, one := range configured(s) {
			resource := kmsg.NewAlterConfigsRequestResource()
			resource.ResourceType = one.kind
			resource.ResourceName = one.name
			resource.Configs = []kmsg.AlterConfigsRequestResourceConfig{{Name: one.setting, Value: &one.value}}
			r.Resources = append(r.Resources, resource)
		}
	}),
	ask("", func(s *session, r *kmsg.IncrementalAlterConfigsRequest) {
		r.Resources = nil
		for _, one := range configured(s) {
			resource := kmsg.NewIncrementalAlterConfigsRequestResource()
			resource.ResourceType = one.kind
			resource.ResourceName = one.name
			resource.Configs = []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: one.setting,
				Value: &one.value}}
			r.Resources = append(r.Resources, resource)
		}
	}),
	ask("", func(s *session, r *kmsg.CreatePartitionsRequest) {
		for i := range r.Topics {
			r.Topics[i].Count = 3
			r.Topics[i].Assignment = nil
		}
	}),
	ask("", func(s *session, r *kmsg.DescribeClientQuotasRequest) {
		r.Components = []kmsg.DescribeClientQuotasRequestComponent{{EntityType: "user",
			Match: new("nobody-" + s.user.name())}}
	}),
	ask("", func(s *session, r *kmsg.AlterClientQuotasRequest) {
		r.Entries = []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new("nobody-" + s.user.name())}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6}}}}
	}),
	ask("", func(s *session, r *kmsg.AlterUserSCRAMCredentialsRequest) {
		r.Upsertions = nil
		r.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "nobody-" + s.user.name(), Mechanism: 1}}
	}),
	ask("", func(s *session, r *kmsg.UpdateFeaturesRequest) {
		r.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "no.such.feature", MaxVersionLevel: 1,
			UpgradeType: 1}}
	}),
	ask("", func(s *session, r *kmsg.UnregisterBrokerRequest) { r.BrokerID = 999 }),
	ask("", func(s *session, r *kmsg.AddRaftVoterRequest) { r.ClusterID = new("another") }),
	ask("", func(s *session, r *kmsg.RemoveRaftVoterRequest) { r.ClusterID = new("another") }),
	ask("", func(s *session, r *kmsg.ListTransactionsRequest) {
		r.StateFilters = nil
		r.TransactionalIDPattern = nil
		r.ProducerIDFilters = nil
		r.DurationFilterMillis = -1
	}),
	ask("", func(s *session, r *kmsg.ListGroupsRequest) {
		r.StatesFilter = nil
		r.TypesFilter = nil
	}),
	ask("", func(s *session, r *kmsg.DescribeTopicPartitionsRequest) {
		r.Cursor = nil
		r.ResponsePartitionLimit = 100
	}),
	ask("", func(s *session, r *kmsg.ConsumerGroupDescribeRequest) {
		r.Groups = append(r.Groups, s.user.own(joined))
	}),
	ask("", func(s *session, r *kmsg.ConsumerGroupHeartbeatRequest) {
		r.Group = s.user.own(joined)
		r.MemberID = "AAAAAAAAAAAAAAAAAAAAAA"
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		r.RebalanceTimeoutMillis = 10_000
	}),

	ask("", func(s *session, r *kmsg.AddPartitionsToTxnRequest) {
		for i := range r.Transactions { // only brokers send them
			r.Transactions[i].VerifyOnly = true
		}
	}),
	ask("to what is there", func(s *session, r *kmsg.AddPartitionsToTxnRequest) {
		r.Topics = slices.Delete(r.Topics, 1, 2)
		for i := range r.Transactions {
			r.Transactions[i].VerifyOnly = true
			r.Transactions[i].Topics = slices.Delete(r.Transactions[i].Topics, 1, 2)
		}
	}),
	ask("", func(s *session, r *kmsg.AddOffsetsToTxnRequest) {}),
	ask("", func(s *session, r *kmsg.TxnOffsetCommitRequest) { r.Generation = -1 }),
	ask("transactional", func(s *session, r *kmsg.ProduceRequest) {
		r.Acks = -1
		b := record.NewBuilder()
		b.ProducerID = s.producer
		b.ProducerEpoch = 0
		b.BaseSequence = 0
		b.Transactional = true
		putRecords(r, b)
	}),
	ask("", func(s *session, r *kmsg.DescribeTransactionsRequest) {}),
	ask("", func(s *session, r *kmsg.EndTxnRequest) {}),
	ask("", func(s *session, r *kmsg.InitProducerIDRequest) {
		r.ProducerID = -1
		r.ProducerEpoch = -1
		r.TransactionTimeoutMillis = 10_000
	}),
	ask("", func(s *session, r *kmsg.OffsetDeleteRequest) {}),
	ask("", func(s *session, r *kmsg.DeleteGroupsRequest) {}),
	ask("", func(s *session, r *kmsg.DeleteTopicsRequest) {
		for i := range r.Topics {
			r.Topics[i].TopicID = [16]byte{}
		}
	}),
}

// nameTopics has a request for metadata name its topics by name alone.
func nameTopics(r *kmsg.MetadataRequest) {
	for i := range r.Topics {
		r.Topics[i].TopicID = [16]byte{}
	}
}

func putRecords(r *kmsg.ProduceRequest, b *record.Builder) {
	batch := b.Add(time.Now().UnixMilli(), nil, []byte("value")).Build()
	for i := range r.Topics {
		r.Topics[i].Partitions[0].Records = slices.Clone([]byte(batch))
	}
}

func describeNewTopics(s *session, r *kmsg.CreateTopicsRequest) {
	r.Topics = nil
	for _, name := range []string{missing, "other"} {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic = s.user.own(name)
		topic.NumPartitions = 1
		topic.ReplicationFactor = 1
		r.Topics = append(r.Topics, topic)
	}
}

// A configurable is a resource with a setting.
type configurable struct {
	kind          kmsg.ConfigResourceType
	name, setting string
	value         string
}

func configured(s *session) []configurable {
	const ofGroup = kmsg.ConfigResourceType(32) // ConfigResource.Type.GROUP
	return []configurable{
		{kmsg.ConfigResourceTypeTopic, s.user.own(used), "max.message.bytes", "50000"},
		{kmsg.ConfigResourceTypeTopic, s.user.own(missing), "max.message.bytes", "50000"},
		{kmsg.ConfigResourceTypeTopic, s.user.own(forbidden), "max.message.bytes", "50000"},
		{kmsg.ConfigResourceTypeBroker, "1", "log.cleaner.threads", "1"},
		{ofGroup, s.user.own(used), "consumer.session.timeout.ms", "50000"},
		{ofGroup, s.user.own(forbidden), "consumer.session.timeout.ms", "50000"},
	}
}

// fill has a part of a request name everything that there is for the user: lists of resources get
// three items, others one.
func (s *session) fill(part reflect.Value, resource string) {
	if filled, ok := part.Addr().Interface().(interface{ Default() }); ok {
		filled.Default()
	}

	for i := range part.NumField() {
		field := part.Type().Field(i).Name
		value := part.Field(i)
		switch {
		case strings.HasPrefix(field, "Include") || field == "ValidateOnly":
			value.SetBool(true)
		case field == "TimeoutMillis":
			value.SetInt(10_000)
		case field == "ProducerID":
			value.SetInt(s.producer)
		case field == "TopicID":
			id, exists := s.topics[s.user.own(resource)]
			if !exists {
				id = [16]byte{15: 7}
			}
			value.Set(reflect.ValueOf(id))
		case field == "UnknownTags":
		case value.Kind() == reflect.Slice:
			s.fillList(field, value, resource)
		case value.Kind() == reflect.String && isName(field):
			value.SetString(s.user.own(resource))
		case value.Kind() == reflect.Pointer && isName(field):
			value.Set(reflect.ValueOf(new(s.user.own(resource))))
		}
	}
}

// isName returns true for fields that name a topic, a group, or a transactional id.
func isName(field string) bool {
	return slices.Contains([]string{"Topic", "TopicNames", "SubscribedTopicNames", "Group", "GroupID", "Groups",
		"GroupIDs", "TransactionalID", "TransactionalIDs", "TransactionID", "CoordinatorKey", "CoordinatorKeys"}, field)
}

func (s *session) fillList(field string, list reflect.Value, resource string) {
	item := list.Type().Elem()
	resources := []string{resource}
	named := func(f reflect.StructField) bool { return isName(f.Name) || f.Name == "TopicID" }
	if isName(field) || item.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(item), named) {
		resources = []string{used, missing, forbidden}
	}
	switch item.Kind() {
	case reflect.Struct:
		list.Set(reflect.MakeSlice(list.Type(), len(resources), len(resources)))
		for i, r := range resources {
			s.fill(list.Index(i), r)
		}
	case reflect.String:
		if isName(field) {
			for _, r := range resources {
				list.Set(reflect.Append(list, reflect.ValueOf(s.user.own(r))))
			}
		}
	case reflect.Int32:
		if field == "Partitions" {
			list.Set(reflect.ValueOf([]int32{0}))
		}
	}
}
