//go:build e2e

package differential

import (
	"flag"
	"maps"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/authorization"
	"varve/internal/test/testenv"
)

var guardedCount = flag.Int("guarded", 300, "how many sequences under several principals")

const (
	onTopic         = kmsg.ACLResourceTypeTopic
	onGroup         = kmsg.ACLResourceTypeGroup
	onCluster       = kmsg.ACLResourceTypeCluster
	onTransactional = kmsg.ACLResourceTypeTransactionalId
)

// rights are the operations that a user is allowed, on the cluster and on what all sequences make.
type rights map[kmsg.ACLResourceType][]kmsg.ACLOperation

// users have their rights by name.
var users = map[string]rights{
	"stranger": {},
	"consumer": {onTopic: {kmsg.ACLOperationRead}, onGroup: {kmsg.ACLOperationRead}},
	"producer": {onTopic: {kmsg.ACLOperationWrite}, onTransactional: {kmsg.ACLOperationWrite}},
	"monitor": {
		onTopic:         {kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs},
		onGroup:         {kmsg.ACLOperationDescribe},
		onTransactional: {kmsg.ACLOperationDescribe},
		onCluster:       {kmsg.ACLOperationDescribe},
	},
	"operator": {
		onTopic: {kmsg.ACLOperationDelete, kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs},
		onGroup: {kmsg.ACLOperationDelete},
		onCluster: {kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribeConfigs,
			kmsg.ACLOperationAlterConfigs},
	},
	"owner": {onTopic: {kmsg.ACLOperationAll}, onGroup: {kmsg.ACLOperationAll},
		onTransactional: {kmsg.ACLOperationAll}},
}

var userNames = slices.Sorted(maps.Keys(users))

// TestSequencesOfPrincipals plays sequences on brokers that want a login and decide by ACLs. The
// seed picks a user, who takes turns with the administrator: so the user meets records, members and
// transactions that it could not have made.
func TestSequencesOfPrincipals(t *testing.T) {
	testenv.All(t)
	if *runningKafka != "" || *runningHere != "" {
		t.Skip("brokers that run already do not have the users")
	}
	p := newPair(t)
	p.administrator = authorization.Administrator
	p.refusals = readIntended(t, "refusals.txt")
	p.kafka, p.here = authorization.Start(t, userNames, kafkaProperties...)
	p.negotiate(t)
	p.warm(t)
	p.grantRights(t)
	p.playAsked(t, *guardedCount)
}

// grantRights gives all users their rights, and ends when both brokers know them.
func (p *pair) grantRights(t *testing.T) {
	t.Helper()
	var acls []kmsg.CreateACLsRequestCreation
	for name, allowed := range users {
		for on, some := range allowed {
			for _, operation := range some {
				acl := kmsg.CreateACLsRequestCreation{ResourceType: on, ResourceName: "seq-",
					ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed, Principal: "User:" + name, Host: "*",
					Operation: operation, PermissionType: kmsg.ACLPermissionTypeAllow}
				if on == onCluster {
					acl.ResourceName = "kafka-cluster"
					acl.ResourcePatternType = kmsg.ACLResourcePatternTypeLiteral
				}
				acls = append(acls, acl)
			}
		}
	}

	admin := p.linksOf(p.administrator)
	defer admin.close()
	if err := admin.createACLs(acls); err != nil {
		t.Fatal(err)
	}
}

// denySome takes from the sequence's user some of the topics and groups that the sequence may make.
// So one request can name what the user may use and what it may not.
func (s *sequence) denySome() {
	name := s.user.kafka.user
	deny := func(on kmsg.ACLResourceType, resource string,
		operation kmsg.ACLOperation) kmsg.CreateACLsRequestCreation {
		return kmsg.CreateACLsRequestCreation{ResourceType: on, ResourceName: s.prefix + resource,
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:" + name, Host: "*",
			Operation: operation, PermissionType: kmsg.ACLPermissionTypeDeny}
	}
	must(0, s.admin.createACLs([]kmsg.CreateACLsRequestCreation{
		deny(onTopic, "a", kmsg.ACLOperationAll),
		deny(onTopic, "b", pick(s, kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe)),
		deny(onGroup, "group1", pick(s, kmsg.ACLOperationAll, kmsg.ACLOperationRead, kmsg.ACLOperationDescribe)),
	}))
}

// takeTurns chooses who sends the requests of the next operation.
func (s *sequence) takeTurns() {
	if s.user != nil {
		s.speaker = pick(s, s.user, s.user, s.admin)
	}
}

// createACLs ends when both brokers show all of the ACLs.
func (both *links) createACLs(acls []kmsg.CreateACLsRequestCreation) error {
	create := kmsg.NewPtrCreateACLsRequest()
	create.SetVersion(3)
	create.Creations = acls

	for _, l := range both.each() {
		if _, err := l.try(create); err != nil {
			return err
		}
		for _, acl := range acls {
			describe := &kmsg.DescribeACLsRequest{Version: 3, ResourceType: acl.ResourceType,
				ResourceName: &acl.ResourceName, ResourcePatternType: acl.ResourcePatternType,
				Principal: &acl.Principal, Operation: acl.Operation, PermissionType: acl.PermissionType}
			if _, err := l.await(describe, func(r kmsg.Response) bool {
				return len(r.(*kmsg.DescribeACLsResponse).Resources) > 0
			}); err != nil {
				return err
			}
		}
	}
	return nil
}
