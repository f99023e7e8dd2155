package admin

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/security"
)

// ClusterResource is the cluster in ACLs.
var ClusterResource = security.Resource{Type: kmsg.ACLResourceTypeCluster, Name: "kafka-cluster"}

// TopicResource returns a topic as ACLs name it.
func TopicResource(name string) security.Resource {
	return security.Resource{Type: kmsg.ACLResourceTypeTopic, Name: name}
}

// GroupResource returns a group as ACLs name it.
func GroupResource(name string) security.Resource {
	return security.Resource{Type: kmsg.ACLResourceTypeGroup, Name: name}
}

// maySee returns true if the caller may know of a topic with this name.
func maySee(r Caller, topic string) bool {
	return r.May(kmsg.ACLOperationDescribe, TopicResource(topic))
}

// requireOnTopic returns an error unless the caller has all of these permissions on a topic.
func requireOnTopic(r Caller, topic string, operations ...kmsg.ACLOperation) error {
	for _, operation := range operations {
		if err := r.Require(operation, TopicResource(topic)); err != nil {
			return err
		}
	}
	return nil
}

// requireToFill returns an error unless a Kafka client of the caller could make a topic, and write
// records to it.
func requireToFill(r Caller, topic string) error {
	if r.May(kmsg.ACLOperationCreate, ClusterResource) {
		return requireOnTopic(r, topic, kmsg.ACLOperationWrite)
	}
	return requireOnTopic(r, topic, kmsg.ACLOperationCreate, kmsg.ACLOperationWrite)
}

// requireToUndo returns an error unless the caller may see what was removed of a topic. READ is not
// enough: somebody may have removed the records to keep them from readers.
func requireToUndo(r Caller, topic string) error {
	return requireOnTopic(r, topic, kmsg.ACLOperationRead, kmsg.ACLOperationDelete)
}

// requireDeleter returns an error unless the caller has deleted a topic, or may change ACLs. The
// ACLs of a name do not tell whose the topic was: the name may have gone to others since. The
// newest one of deletions comes first.
func requireDeleter(r Caller, topic metadata.TopicID, deletions []postgres.LedgerEntry) error {
	if i := slices.IndexFunc(deletions, func(e postgres.LedgerEntry) bool { return e.TopicID == topic }); i >= 0 {
		// The deletion log has the principal, and then the address. An address has no space.
		address, isCaller := strings.CutPrefix(deletions[i].Who, string(r.Principal())+" from ")
		if isCaller && !strings.Contains(address, " ") {
			return nil
		}
	}
	if err := r.Require(kmsg.ACLOperationAlter, ClusterResource); err != nil {
		return fmt.Errorf("%w, and is not who has deleted the topic: ask that user, or an administrator", err)
	}
	return nil
}

// requireToCommit returns an error unless a Kafka client of the caller could commit offsets of
// groups in a topic.
func requireToCommit(r Caller, topic string, groups []string) error {
	for _, group := range groups {
		if err := r.Require(kmsg.ACLOperationRead, GroupResource(group)); err != nil {
			return fmt.Errorf("the offsets of groups come back, too: %w", err)
		}
	}
	if len(groups) == 0 {
		return nil
	}
	return requireOnTopic(r, topic, kmsg.ACLOperationRead)
}
