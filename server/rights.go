package server

import (
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
	"varve/metadata"
	"varve/security"
)

// Principal is who a client has proved to be.
type Principal = security.Principal

const anonymous = security.Anonymous

// Resource is something that a client needs a right on.
type Resource = security.Resource

// theCluster is the one resource of its type (Resource.CLUSTER_NAME).
var theCluster = Resource{Type: onCluster, Name: "kafka-cluster"}

func aTopic(name string) Resource         { return Resource{Type: onTopic, Name: name} }
func aGroup(id string) Resource           { return Resource{Type: onGroup, Name: id} }
func aTransactionalID(id string) Resource { return Resource{Type: onTransactionalID, Name: id} }
func aToken(id string) Resource           { return Resource{Type: onToken, Name: id} }
func aUser(who Principal) Resource        { return Resource{Type: onUser, Name: string(who)} }

// Authorizer decides what clients may do. Patterns of names, and that DENY goes before ALLOW, are
// its own business. It is safe for concurrent use, and neither waits nor allocates: it is asked for
// each topic of each produce and fetch. Its answers may change only when Access of the image is
// another pointer, because connections remember a right to write until then.
type Authorizer interface {
	// Allows returns true if who, connected from host, may do an operation on a resource.
	Allows(who Principal, host string, operation kmsg.ACLOperation, on Resource) bool
	// AllowsSome returns true if there may be a resource of a type on which Allows returns true.
	AllowsSome(who Principal, host string, operation kmsg.ACLOperation, on kmsg.ACLResourceType) bool
}

// everythingAllowed is the Authorizer of a cluster without ACLs.
type everythingAllowed struct{}

func (everythingAllowed) Allows(Principal, string, kmsg.ACLOperation, Resource) bool { return true }

func (everythingAllowed) AllowsSome(Principal, string, kmsg.ACLOperation, kmsg.ACLResourceType) bool {
	return true
}

// A right is an operation on resources of one type.
type right struct {
	operation kmsg.ACLOperation
	on        kmsg.ACLResourceType
}

// rights are what an API asks of its clients, by the rules of KafkaApis.scala.
type rights []right

// Operations and types of resources, named so that a list of rights reads as a sentence.
const (
	toRead              = kmsg.ACLOperationRead
	toWrite             = kmsg.ACLOperationWrite
	toCreate            = kmsg.ACLOperationCreate
	toDelete            = kmsg.ACLOperationDelete
	toAlter             = kmsg.ACLOperationAlter
	toDescribe          = kmsg.ACLOperationDescribe
	toActAsBroker       = kmsg.ACLOperationClusterAction
	toDescribeConfigs   = kmsg.ACLOperationDescribeConfigs
	toAlterConfigs      = kmsg.ACLOperationAlterConfigs
	toWriteIdempotently = kmsg.ACLOperationIdempotentWrite
	toCreateTokens      = kmsg.ACLOperationCreateTokens
	toDescribeTokens    = kmsg.ACLOperationDescribeTokens

	onTopic           = kmsg.ACLResourceTypeTopic
	onGroup           = kmsg.ACLResourceTypeGroup
	onCluster         = kmsg.ACLResourceTypeCluster
	onTransactionalID = kmsg.ACLResourceTypeTransactionalId
	onToken           = kmsg.ACLResourceTypeDelegationToken
	onUser            = kmsg.ACLResourceTypeUser // by principal, with its type
)

// String returns the rights as the documentation lists them.
func (r rights) String() string {
	if len(r) == 0 {
		return "–"
	}
	var list []string
	for _, one := range r {
		list = append(list, one.operation.String()+" "+strings.ToLower(one.on.String()))
	}
	return strings.Join(list, ", ")
}

// has returns true if an operation is among those that are asked for.
func (r rights) has(operation kmsg.ACLOperation) bool {
	return slices.ContainsFunc(r, func(one right) bool { return one.operation == operation })
}

// onClusterOnly returns true if all rights are on the cluster. Then one of them is enough, and the
// connection refuses a request as a whole. Requests of other APIs are refused topic by topic and
// group by group: see Server.screen.
func (r rights) onClusterOnly() bool {
	return len(r) > 0 && !slices.ContainsFunc(r, func(one right) bool { return one.on != onCluster })
}

// allows returns true if the client that sent r may do an operation on a resource.
func (s *Server) allows(r *request, operation kmsg.ACLOperation, on Resource) bool {
	return r.isBroker || s.cfg.Authorizer.Allows(r.principal, r.clientHost, operation, on)
}

// access returns users, ACLs and delegation tokens as the metadata has them now.
func (s *Server) access() *metadata.Access {
	if access := s.cfg.Image().Access; access != nil {
		return access
	}
	return &metadata.Access{}
}

// authorize returns an error if nothing of r may be served.
func (s *Server) authorize(a *api, r *request) *kafkaerr.Error {
	enough := a.needs
	if a.brokersFrom > 0 && r.GetVersion() >= a.brokersFrom {
		enough = rights{{toActAsBroker, onCluster}}
	}

	// Rights on topics and groups are asked for later, one by one: see Server.screen.
	if !enough.onClusterOnly() ||
		slices.ContainsFunc(enough, func(one right) bool { return s.allows(r, one.operation, theCluster) }) {
		return nil
	}

	s.auditRefusal(r, enough[0].operation, theCluster)
	return forbid(r, enough[0].operation, theCluster)
}

// refuseWhole answers req with one error for all of it. The answer must have a place for that.
func refuseWhole(req kmsg.Request, err *kafkaerr.Error) kmsg.Response {
	resp := req.ResponseKind()
	setError(reflect.ValueOf(resp).Elem(), err)
	return resp
}

// supportedOperations are those that ACLs of a type of resource can name (AclEntry.scala).
var supportedOperations = map[kmsg.ACLResourceType][]kmsg.ACLOperation{
	onTopic: {toRead, toWrite, toCreate, toDelete, toAlter, toDescribe, toDescribeConfigs, toAlterConfigs},
	onGroup: {toRead, toDelete, toDescribe, toDescribeConfigs, toAlterConfigs},
	onCluster: {toCreate, toAlter, toDescribe, toActAsBroker, toDescribeConfigs, toAlterConfigs,
		toWriteIdempotently},
}

// authorizedOperations returns what the client that sent r may do with a resource, as answers tell
// it (KIP-430): a bit for the code of each operation.
func (s *Server) authorizedOperations(r *request, on Resource) int32 {
	var bits int32
	for _, operation := range supportedOperations[on.Type] {
		if s.allows(r, operation, on) {
			bits |= 1 << operation
		}
	}
	return bits
}

// operationsOnCluster is authorizedOperations for the cluster. As by Kafka, a client that may not
// describe it hears of none.
func (s *Server) operationsOnCluster(r *request) int32 {
	if !s.allows(r, toDescribe, theCluster) {
		return 0
	}
	return s.authorizedOperations(r, theCluster)
}
