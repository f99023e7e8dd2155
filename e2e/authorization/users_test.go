//go:build e2e

package authorization

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	onTopic         = kmsg.ACLResourceTypeTopic
	onGroup         = kmsg.ACLResourceTypeGroup
	onCluster       = kmsg.ACLResourceTypeCluster
	onTransactional = kmsg.ACLResourceTypeTransactionalId
	onUser          = kmsg.ACLResourceTypeUser
	onToken         = kmsg.ACLResourceTypeDelegationToken
)

// operations are what ACLs about a type of resource can name (AclEntry.supportedOperations), but
// for TWO_PHASE_COMMIT, which no request of a client asks for yet.
var operations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	onTopic: {kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate, kmsg.ACLOperationDelete,
		kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs,
		kmsg.ACLOperationAlterConfigs},
	onGroup: {kmsg.ACLOperationRead, kmsg.ACLOperationDelete, kmsg.ACLOperationDescribe,
		kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs},
	onCluster: {kmsg.ACLOperationCreate, kmsg.ACLOperationAlter, kmsg.ACLOperationDescribe,
		kmsg.ACLOperationClusterAction, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAlterConfigs,
		kmsg.ACLOperationIdempotentWrite},
	onTransactional: {kmsg.ACLOperationDescribe, kmsg.ACLOperationWrite},
	onUser:          {kmsg.ACLOperationCreateTokens, kmsg.ACLOperationDescribeTokens},
	onToken:         {kmsg.ACLOperationDescribe},
}

// A grant is how ACLs speak of an operation.
type grant string

const (
	named    grant = "literal"  // allowed on resources by their names
	prefixed grant = "prefixed" // allowed on all whose names begin so
	denied   grant = "denied"   // allowed everything but this operation
	nothing  grant = "nothing"  // no ACL about resources of this type
	master   grant = superUser  // a super user
)

// A user has rights on one type of resource, and may do everything with topics, groups and
// transactional ids beside it, unless its type is the cluster: who may do something there often
// needs no other right.
type user struct {
	on        kmsg.ACLResourceType
	operation kmsg.ACLOperation
	grant     grant
}

// everybody lists the users.
func everybody() []*user {
	all := []*user{{grant: master}}
	for on, some := range operations {
		all = append(all, &user{on: on, grant: nothing})
		for _, o := range some {
			for _, how := range []grant{named, prefixed, denied} {
				if on != onCluster || how != prefixed { // there is one cluster
					all = append(all, &user{on: on, operation: o, grant: how})
				}
			}
		}
	}
	return all
}

// name is the user's, in the words of ACLs.
func (u *user) name() string {
	words := []string{u.on.String(), u.operation.String(), string(u.grant)}
	switch {
	case u.on == 0:
		words = words[2:]
	case u.grant == nothing:
		words = []string{words[0], words[2]}
	}
	return strings.ReplaceAll(strings.ToLower(strings.Join(words, "-")), "_", "-")
}

// own returns the name of something that only this user asks for.
func (u *user) own(what string) string { return mark + u.name() + "." + what }

// mark begins the names of all that users ask for.
const mark = "of-"

// What there is of each user. Of topics, groups and transactional ids it may only use those that
// its ACLs name: by prefix all, by name those but the last.
const (
	used      = "used"
	missing   = "missing" // it is not there
	joined    = "joined"  // a group with a member
	idleQueue = "idle"    // a share group with offsets
	busyQueue = "busy"    // one with a member, too
	made      = "made"    // with a version of Metadata behind it: it is made when it is asked for
	forbidden = "forbidden"
)

// acls are what lets the user do what it may, on the broker that has issued the tokens.
func (u *user) acls(issued tokens) []kmsg.CreateACLsRequestCreation {
	if u.grant == master {
		return nil
	}
	var all []kmsg.CreateACLsRequestCreation
	if u.on != onCluster {
		for _, other := range []kmsg.ACLResourceType{onTopic, onGroup, onTransactional} {
			if other != u.on {
				all = append(all, u.allow(other, "*", kmsg.ACLOperationAll))
			}
		}
	}

	switch u.grant {
	case named:
		for _, name := range u.resources(issued) {
			all = append(all, u.allow(u.on, name, u.operation))
		}
	case prefixed:
		acl := u.allow(u.on, u.prefix(issued), u.operation)
		acl.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
		all = append(all, acl)
	case denied:
		name := "*"
		if u.on == onCluster {
			name = "kafka-cluster"
		}
		acl := u.allow(u.on, name, u.operation)
		acl.PermissionType = kmsg.ACLPermissionTypeDeny
		all = append(all, acl, u.allow(u.on, name, kmsg.ACLOperationAll))
	}
	return all
}

// resources are the names in the ACLs of a user who is allowed something by name.
func (u *user) resources(issued tokens) []string {
	switch u.on {
	case onCluster:
		return []string{"kafka-cluster"}
	case onUser:
		return []string{"User:" + u.own(used)}
	case onToken:
		return []string{issued[u.own(used)].TokenID}
	}
	return []string{u.own(used), u.own(missing), u.own(joined), u.own(idleQueue), u.own(busyQueue), u.own(made + "0")}
}

// prefix is the name in the ACL of a user who is allowed something by prefix.
func (u *user) prefix(issued tokens) string {
	switch u.on {
	case onUser:
		return "User:" + u.own("")
	case onToken: // ids are random, so only one begins like this
		return issued[u.own(used)].TokenID[:12]
	}
	return u.own("")
}

func (u *user) allow(on kmsg.ACLResourceType, name string, operation kmsg.ACLOperation) kmsg.CreateACLsRequestCreation {
	acl := kmsg.NewCreateACLsRequestCreation()
	acl.ResourceType = on
	acl.ResourceName = name
	acl.ResourcePatternType = kmsg.ACLResourcePatternTypeLiteral
	acl.Principal = "User:" + u.name()
	acl.Host = "*"
	acl.Operation = operation
	acl.PermissionType = kmsg.ACLPermissionTypeAllow
	return acl
}
