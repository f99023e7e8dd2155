//go:build e2e

package differential

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// acls asks for what only a broker with an authorizer has. Only eve, who never comes, is concerned.
func (s *sequence) acls() {
	describe := kmsg.NewPtrDescribeACLsRequest()
	create := kmsg.NewPtrCreateACLsRequest()
	remove := kmsg.NewPtrDeleteACLsRequest()
	describe.ResourceType = 1
	describe.Operation = 1
	describe.PermissionType = 1 // any
	creation := kmsg.NewCreateACLsRequestCreation()
	creation.ResourceType = kmsg.ACLResourceTypeTopic
	creation.ResourceName = s.topic().name
	creation.ResourcePatternType = 3
	creation.Principal = "User:eve"
	creation.Host = "*"
	creation.Operation = kmsg.ACLOperationRead
	creation.PermissionType = kmsg.ACLPermissionTypeAllow
	create.Creations = append(create.Creations, creation)
	filter := kmsg.NewDeleteACLsRequestFilter()
	filter.Principal = &creation.Principal
	filter.ResourceType = 1
	filter.Operation = 1
	filter.PermissionType = 1
	remove.Filters = append(remove.Filters, filter)
	s.version(describe)
	s.send(pick[kmsg.Request](s, describe, create, remove), "")
}

// quotas sets, removes and describes quotas of users and client ids that nobody has.
func (s *sequence) quotas() {
	alter := kmsg.NewPtrAlterClientQuotasRequest()
	alter.ValidateOnly = s.chance(5)
	for range 1 + s.IntN(2) {
		entry := kmsg.NewAlterClientQuotasRequestEntry()
		for _, kind := range pick(s, []string{"user"}, []string{"client-id"}, []string{"user", "client-id"},
			[]string{"ip", "user"}, []string{"nonsense"}, nil) {
			part := kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: new(s.prefix + pick(s, "eve", "adam"))}
			if len(entry.Entity) > 0 && s.chance(3) {
				part.Name = nil
			}
			entry.Entity = append(entry.Entity, part)
		}
		for range s.IntN(4) {
			entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{
				Key: pick(s, "consumer_byte_rate", "producer_byte_rate", "request_percentage",
					"controller_mutation_rate", "connection_creation_rate", "nonsense"),
				Value: pick(s, 1, 0, -1, 0.5, 1000, 1e9, 3e18, 1e19), Remove: s.chance(3)})
		}
		alter.Entries = append(alter.Entries, entry)
	}

	describe := kmsg.NewPtrDescribeClientQuotasRequest()
	describe.Strict = s.chance(2)
	for range s.IntN(3) {
		component := kmsg.NewDescribeClientQuotasRequestComponent()
		component.EntityType = pick(s, "user", "user", "client-id", "client-id", "ip", "nonsense", "")
		component.MatchType = kmsg.QuotasMatchType(s.IntN(4))
		if (component.MatchType == kmsg.QuotasMatchTypeExact) != s.chance(8) {
			component.Match = new(s.prefix + pick(s, "eve", "adam"))
		}
		describe.Components = append(describe.Components, component)
	}
	req := pick[kmsg.Request](s, describe, describe, alter)
	s.version(req)
	s.send(req, "")
	if req == alter {
		s.changeAnother() // Kafka shows the quotas then, too
	}
}

// credentials asks for users, of whom there are none.
func (s *sequence) credentials() {
	req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for range s.IntN(4) {
		user := kmsg.NewDescribeUserSCRAMCredentialsRequestUser()
		user.Name = pick(s, "eve", "adam", "")
		req.Users = append(req.Users, user)
	}
	if req.Users == nil && s.speaker == s.user {
		return // Kafka never answers if it refuses a request for all users
	}
	s.ask(req, "")
}

func (s *sequence) describeCluster() {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeClusterAuthorizedOperations = s.chance(3)
	s.ask(req, "")
}

func (s *sequence) listConfigResources() {
	req := kmsg.NewPtrListConfigResourcesRequest()
	for range s.IntN(3) {
		req.ResourceTypes = append(req.ResourceTypes, pick[int8](s, 2, 4, 8, 16, 32, 0, 3, -1))
	}
	s.ask(req, "")
}

// describeOthers asks for the settings of what is no topic.
func (s *sequence) describeOthers() {
	req := kmsg.NewPtrDescribeConfigsRequest()
	r := kmsg.NewDescribeConfigsRequestResource()
	r.ResourceType = kmsg.ConfigResourceType(pick(s, 4, 8, 16, 32, 0, 3))
	r.ResourceName = pick(s, "1", "", s.prefix+"group0", "2", "x")
	r.ConfigNames = pick(s, []string{}, []string{"log.retention.ms"},
		[]string{"consumer.session.timeout.ms", "no.such.config"}, []string{"log.cleaner.threads", "message.max.bytes"})
	req.Resources = append(req.Resources, r)
	s.version(req)
	what := ""
	if len(r.ConfigNames) == 0 && (r.ResourceType == kmsg.ConfigResourceTypeBroker ||
		r.ResourceType == kmsg.ConfigResourceTypeBrokerLogger) {
		what = "whole broker"
	}
	s.send(req, what)
}
