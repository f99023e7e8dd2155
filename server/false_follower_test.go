package server

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/security"
)

// A lie is a fetch in the name of a follower that is silent. The follower has the first of the
// leader's two records.
type lie struct {
	name   string
	inSync []metadata.BrokerID // before the fetch
	offset int64               // that the fetch asks for

	// The following is what comes of the fetch if the leader believes it.
	records       bool
	highWatermark int64
	inSyncAfter   []metadata.BrokerID
}

// TestAFalseFollowerChangesNothing: bob may read the topic, and do everything with the cluster but
// act as a broker. He fetches with the id and epoch of a real follower, in each version. He gets no
// records, and the high watermark and the in-sync replicas stay as they are. Then a user who has
// the right sends the same fetch, which shows what it can do.
func TestAFalseFollowerChangesNothing(t *testing.T) {
	t.Parallel()
	both := []metadata.BrokerID{1, 2}
	alone := []metadata.BrokerID{1}
	for _, l := range []lie{
		{name: "it has all records", inSync: both, offset: 2, highWatermark: 2, inSyncAfter: both},
		{name: "it has lost its records", inSync: both, offset: 0, records: true, highWatermark: 2, inSyncAfter: alone},
		{name: "it has caught up", inSync: alone, offset: 2, highWatermark: 2, inSyncAfter: both},
	} {
		t.Run(l.name, l.tell)
	}
}

func (l lie) tell(t *testing.T) {
	m := newMiniature(t, 2, map[string]string{"replica.lag.time.max.ms": "600000"})
	topic := m.create("wire", 1, nil, 1, 2)
	leader := m.leader(topic, 0)
	acked(t, leader, produce(t, leader, "on both brokers"))
	m.close(m.nodes[2])
	produce(t, leader, "on the leader alone")

	// The second record is committed only if the leader does not wait for the follower.
	committed := int64(1)
	if len(l.inSync) == 1 {
		committed = 2
		m.change("wire", func(p *metadata.Partition) {
			p.ISR = l.inSync
			p.PartitionEpoch++
		})
	}
	has := func(highWatermark int64, inSync []metadata.BrokerID) func() bool {
		return func() bool {
			return leader.Offsets().HighWatermark == highWatermark &&
				slices.Equal(m.image().Partition(leader.Key()).ISR, inSync)
		}
	}
	eventually(t, "the leader's disk", func() bool { return leader.Log().Durable() == 2 })
	eventually(t, "the state before the lie", has(committed, l.inSync))

	addr := serveWithACLs(t, m.nodes[1])
	bob := dial(t, addr)
	bob.logInPlain(asBob)
	versions := registry[int16(kmsg.Fetch)]
	for version := versions.served; version <= versions.max; version++ {
		p := l.fetch(bob, topic, version)
		if p.ErrorCode != kerr.TopicAuthorizationFailed.Code || len(p.RecordBatches) > 0 || p.HighWatermark != -1 {
			t.Errorf("version %d answers %+v", version, p)
		}
	}
	testwait.Throughout(t, 200*time.Millisecond, "the same high watermark and in-sync replicas",
		has(committed, l.inSync))

	broker := dial(t, addr)
	broker.logInPlain("\x00broker\x00trusted")
	if p := l.fetch(broker, topic, versions.max); l.records && len(p.RecordBatches) == 0 {
		t.Errorf("with the right the answer is %+v", p)
	}
	eventually(t, "the leader to believe a broker", has(l.highWatermark, l.inSyncAfter))
}

// fetch asks for the topic's partition as broker 2 does, and returns the answer for it.
func (l lie) fetch(as *peer, topic metadata.TopicID, version int16) kmsg.FetchResponseTopicPartition {
	as.t.Helper()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.CurrentLeaderEpoch = 0
	partition.FetchOffset = l.offset
	partition.PartitionMaxBytes = 1 << 20

	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = 2
	req.ReplicaState.ID = 2
	req.ReplicaState.Epoch = 1
	req.SessionEpoch = newSessionEpoch
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "wire", TopicID: topic,
		Partitions: []kmsg.FetchRequestTopicPartition{partition}}}

	// A leader that believes the fetch and has no news answers without the partition.
	resp := ask[*kmsg.FetchResponse](as, req, version)
	if len(resp.Topics) == 0 {
		return kmsg.FetchResponseTopicPartition{}
	}
	return resp.Topics[0].Partitions[0]
}

// serveWithACLs gives a broker one more listener, on which users log in. The user broker may do
// everything. Bob lacks the right ClusterAction, and no other.
func serveWithACLs(t *testing.T, n *miniBroker) (addr string) {
	t.Helper()
	rule := func(on Resource, operation kmsg.ACLOperation, allow bool) metadata.ACL {
		return metadata.ACL{Resource: on.Type, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: on.Name,
			Principal: "User:bob", Host: "*", Operation: operation, Allow: allow}
	}
	access := &metadata.Access{ACLs: []metadata.ACL{rule(aTopic("wire"), kmsg.ACLOperationAll, true),
		rule(theCluster, kmsg.ACLOperationAll, true), rule(theCluster, toActAsBroker, false)}}

	cfg := n.server.cfg
	cfg.Registerer = nil
	cfg.Authorizer = &security.Authorizer{Access: func() *metadata.Access { return access },
		SuperUsers: []Principal{"User:broker"}}
	s, _ := startServer(t, cfg)

	users := newUsers(t)
	users.Passwords["broker"] = "trusted"
	return serveOn(t, s, Listener{Name: "SAFE", Security: "SASL_PLAINTEXT", SASL: users})
}
