package server

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/ingest"
	"varve/metadata"
)

// startForbidding returns a client without any right, of a broker that has the topic "wire".
func startForbidding(t *testing.T) (*peer, metadata.TopicID) {
	t.Helper()
	m := newMiniature(t, 1, nil)
	id := m.create("wire", 1, nil, 1)
	parts := m.nodes[1].parts
	_, addr := startServer(t, Config{Authorizer: nobodyMay{}, Image: m.image, Partitions: parts,
		Producer: ingest.New(parts, nil, nil)})
	return dial(t, addr), id
}

// TestARefusalNamesTheRight: the client hears Kafka's sentence, and which right it lacks. It learns
// neither the name of a topic that it asks for by id, nor whether a topic exists.
func TestARefusalNamesTheRight(t *testing.T) {
	p, id := startForbidding(t)
	write := func(name string, transaction *string, version int16) *string {
		req := &kmsg.ProduceRequest{Acks: -1, TransactionID: transaction, Topics: []kmsg.ProduceRequestTopic{
			{Topic: name, TopicID: id, Partitions: make([]kmsg.ProduceRequestTopicPartition, 1)}}}
		return ask[*kmsg.ProduceResponse](p, req, version).Topics[0].Partitions[0].ErrorMessage
	}
	remove := func(topic kmsg.DeleteTopicsRequestTopic) *string {
		req := &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{topic}}
		return ask[*kmsg.DeleteTopicsResponse](p, req, 6).Topics[0].ErrorMessage
	}
	create := ask[*kmsg.CreateTopicsResponse](p, createRequest(topicRequest("new", 1, 1)), 7)
	grow := ask[*kmsg.CreatePartitionsResponse](p,
		&kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "wire", Count: 2}}}, 3)
	groups := ask[*kmsg.DescribeGroupsResponse](p, &kmsg.DescribeGroupsRequest{Groups: []string{"g"}}, 6)
	acls := ask[*kmsg.DescribeACLsResponse](p, kmsg.NewPtrDescribeACLsRequest(), 3)

	const lacks = " User:ANONYMOUS lacks the right "
	const topic = "Topic authorization failed." + lacks
	for _, c := range []struct {
		got  *string
		want string
	}{
		{write("wire", nil, 12), topic + `WRITE on topic "wire".`},
		{write("none", nil, 12), topic + `WRITE on topic "none".`},
		{write("", nil, 13), topic + "WRITE on the topic with this id."},
		{write("wire", new("x"), 12), "Transactional Id authorization failed." + lacks +
			`WRITE on transactional id "x".`},
		{remove(kmsg.DeleteTopicsRequestTopic{Topic: new("wire")}), topic + `DELETE on topic "wire".`},
		{remove(kmsg.DeleteTopicsRequestTopic{Topic: new("none")}), topic + `DELETE on topic "none".`},
		{remove(kmsg.DeleteTopicsRequestTopic{TopicID: id}), topic + "DELETE on the topic with this id."},
		{create.Topics[0].ErrorMessage, "Authorization failed." + lacks + `CREATE on topic "new".`},
		{grow.Topics[0].ErrorMessage, topic + `ALTER on topic "wire".`},
		{groups.Groups[0].ErrorMessage, "Group authorization failed." + lacks + `DESCRIBE on group "g".`},
		{acls.ErrorMessage, "Cluster authorization failed." + lacks + "DESCRIBE on the cluster."},
	} {
		if c.got == nil {
			t.Errorf("no message, want %s", c.want)
		} else if *c.got != c.want {
			t.Errorf("%s\nwant %s", *c.got, c.want)
		}
	}
}

// TestALongNameIsNotRepeatedWithoutEnd: a small request with many partitions gets no huge answer.
func TestALongNameIsNotRepeatedWithoutEnd(t *testing.T) {
	p, _ := startForbidding(t)
	name := strings.Repeat("n", 249)
	const many = 2 * maxExplained
	for _, req := range []kmsg.Request{
		&kmsg.ProduceRequest{Version: 12, Acks: -1, Topics: []kmsg.ProduceRequestTopic{
			{Topic: name, Partitions: make([]kmsg.ProduceRequestTopicPartition, many)}}},
		&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{
			{Topic: name, Partitions: make([]int32, many)}}},
	} {
		p.send(req)
		if size := len(p.frame()); size > many*100 {
			t.Errorf("%s is answered with %d bytes", kmsg.NameForKey(req.Key()), size)
		}
	}
}
