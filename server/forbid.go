package server

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/protocol/kafkaerr"
)

// lacksTheRight follows Kafka's sentence in a refusal. It takes the principal and the operation,
// and the resource comes after it.
const lacksTheRight = " %s lacks the right %s on "

// maxExplained is how many partitions of one answer may have a refusal in full.
const maxExplained = 1000

// forbid returns what the client that sent r hears about a right that it lacks. The resource is the
// cluster, or a topic, group or transactional id whose name the client has said itself.
func forbid(r *request, operation kmsg.ACLOperation, on Resource) *kafkaerr.Error {
	code := missingRights[on.Type]
	who := string(r.principal)
	switch on.Type {
	case onTopic:
		return kafkaerr.New(code, "Topic authorization failed."+lacksTheRight+"topic %q.", who, operation, on.Name)
	case onGroup:
		return kafkaerr.New(code, "Group authorization failed."+lacksTheRight+"group %q.", who, operation, on.Name)
	case onTransactionalID:
		return kafkaerr.New(code, "Transactional Id authorization failed."+lacksTheRight+"transactional id %q.", who,
			operation, on.Name)
	}
	return kafkaerr.New(code, "Cluster authorization failed."+lacksTheRight+"the cluster.", who, operation)
}

// forbidTopic is forbid for requests that may name a topic by its id. said is the name in the
// request, empty if it has only the id: such a client does not learn the name.
func forbidTopic(r *request, operation kmsg.ACLOperation, said string) *kafkaerr.Error {
	if said != "" {
		return forbid(r, operation, aTopic(said))
	}
	return kafkaerr.New(kerr.TopicAuthorizationFailed,
		"Topic authorization failed."+lacksTheRight+"the topic with this id.", string(r.principal), operation)
}

// forbidCreation is forbid for CreateTopics, where Kafka has another sentence.
func forbidCreation(r *request, topic string) *kafkaerr.Error {
	return kafkaerr.New(kerr.TopicAuthorizationFailed, "Authorization failed."+lacksTheRight+"topic %q.",
		string(r.principal), toCreate, topic)
}

// repeatRefusal returns a refusal as it is to stand at each of some partitions. Beyond maxExplained
// that is Kafka's sentence alone: a partition takes four bytes of a request, and a long name at
// each would make the answer hundreds of times as large.
func (r *request) repeatRefusal(err *kafkaerr.Error, partitions int) *kafkaerr.Error {
	r.refusedPartitions += partitions
	if r.refusedPartitions <= maxExplained {
		return err
	}
	kafkas, _, _ := strings.Cut(err.Sentence, ". ")
	return kafkaerr.New(err.Code, "%s.", kafkas)
}
