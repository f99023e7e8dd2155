//go:build e2e

package upgrade

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupResource is Kafka's number for configurations of groups.
const groupResource kmsg.ConfigResourceType = 32

// protocols are what makes a member of each group protocol.
var protocols = map[string][]kgo.Opt{
	"classic":  nil,
	"consumer": {kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer())},
}

// commitOffsets leaves a group of each protocol behind, with offsets that a member committed and
// others that a tool set, and a group that never had a member. It sets configurations of brokers
// and of a group, too.
func (c *cluster) commitOffsets(phase string, topics []string) {
	c.t.Helper()
	set := func(name, value string) []kadm.AlterConfig {
		return []kadm.AlterConfig{{Op: kadm.SetConfig, Name: name, Value: &value}}
	}
	_, err := c.admin.AlterBrokerConfigs(c.t.Context(), set("leader.replication.throttled.rate", "900000000"), 1)
	c.must(err)
	_, err = c.admin.AlterBrokerConfigs(c.t.Context(), set("varve.scrub.max.bytes.per.second", "16000000"))
	c.must(err)
	for protocol, options := range protocols {
		group := phase + "-" + protocol
		c.readSome(group, topics[0], options)
		c.commitByTool(group, topics[1:])
	}
	c.commitByTool(phase+"-simple", topics)
	c.setGroupSession(phase+"-consumer", "50000")
}

// readSome has a member read a few hundred records of a topic and commit what it read.
func (c *cluster) readSome(group, topic string, options []kgo.Opt) {
	c.t.Helper()
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Broker(1).Addr), kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	c.must(err)
	defer cl.Close()
	fetches := cl.PollRecords(c.t.Context(), 300)
	c.must(fetches.Err(), cl.CommitRecords(c.t.Context(), fetches.Records()...))
}

// commitByTool sets offsets with metadata of a group without members, as kafka-consumer-groups
// does.
func (c *cluster) commitByTool(group string, topics []string) {
	c.t.Helper()
	var offsets kadm.Offsets
	for i, topic := range topics {
		offsets.Add(kadm.Offset{Topic: topic, At: int64(200 + i), LeaderEpoch: 0,
			Metadata: fmt.Sprintf("set for %s, «%d»", group, i)})
	}
	committed, err := c.admin.CommitOffsets(c.t.Context(), group, offsets)
	c.must(err, committed.Error())
}

// setGroupSession gives a group a session timeout of its own.
func (c *cluster) setGroupSession(group, ms string) {
	c.t.Helper()
	config := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	config.Name = "consumer.session.timeout.ms"
	config.Value = &ms
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType = groupResource
	resource.ResourceName = group
	resource.Configs = append(resource.Configs, config)
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
	resp, err := req.RequestWith(c.t.Context(), c.client)
	c.must(err)
	c.must(kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}
