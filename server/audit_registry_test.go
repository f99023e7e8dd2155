package server

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/audit"
	"varve/commitlog"
	"varve/coordinator/txn"
	"varve/ingest"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// notAdministrative are the APIs that the audit log leaves out if it allows them: logins, questions
// and the daily work of clients. A new API has to be here, or in the log.
var notAdministrative = []kmsg.Key{
	kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate,

	kmsg.Metadata, kmsg.ListOffsets, kmsg.OffsetFetch, kmsg.FindCoordinator, kmsg.OffsetForLeaderEpoch,
	kmsg.DescribeGroups, kmsg.ListGroups, kmsg.ConsumerGroupDescribe, kmsg.DescribeACLs, kmsg.DescribeConfigs,
	kmsg.DescribeLogDirs, kmsg.DescribeDelegationToken, kmsg.ListPartitionReassignments, kmsg.DescribeClientQuotas,
	kmsg.DescribeUserSCRAMCredentials, kmsg.DescribeQuorum, kmsg.DescribeCluster, kmsg.DescribeProducers,
	kmsg.DescribeTransactions, kmsg.ListTransactions, kmsg.ListConfigResources, kmsg.DescribeTopicPartitions,
	kmsg.ShareGroupDescribe, kmsg.DescribeShareGroupOffsets,

	kmsg.ShareGroupHeartbeat, kmsg.ShareFetch, kmsg.ShareAcknowledge,
	kmsg.Produce, kmsg.Fetch, kmsg.OffsetCommit, kmsg.JoinGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.SyncGroup,
	kmsg.ConsumerGroupHeartbeat, kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn,
	kmsg.TxnOffsetCommit,
}

// TestEveryAdministrativeAPIIsAudited: a user who may do everything sends each version of each API
// that changes something. The audit log names him and the API, whether or not the change succeeds.
func TestEveryAdministrativeAPIIsAudited(t *testing.T) {
	t.Parallel()
	notes := &notebook{}
	s, _ := transactionServerWith(t, func(c *Config) {
		c.Auditor = notes
		c.Access = c.Store.(*postgres.Store)
		c.Quotas = c.Store.(*postgres.Store)
	})
	p := dial(t, serveOn(t, s, Listener{Name: "SAFE", Security: "SASL_PLAINTEXT", SASL: newUsers(t)}))
	p.logInPlain(asBob)

	for key, a := range registry {
		if a.lacks != "" || slices.Contains(notAdministrative, a.key) {
			continue
		}

		for version := a.served; version <= a.max; version++ {
			req := kmsg.RequestForKey(key)
			fillWithNames(reflect.ValueOf(req).Elem(), metadata.TopicID{})
			p.exchange(req, version)

			isAbout := func(e audit.Event) bool { return e.API == a.key.Name() && e.Principal == "User:bob" }
			if events := notes.take(); !slices.ContainsFunc(events, isAbout) {
				t.Errorf("after %s v%d the audit log has %+v", a.key.Name(), version, events)
			}
		}
	}
}

// TestAnOperatorsAbortIsAudited: the log has the markers of kafka-transactions, and not those of
// coordinators. An operator who may not act as a broker cannot pass his markers off as theirs.
func TestAnOperatorsAbortIsAudited(t *testing.T) {
	for _, c := range []struct {
		name    string
		right   kmsg.ACLOperation
		number  uint64
		audited bool
	}{
		{"an operator", toAlter, 0, true},
		{"an operator who numbers his marker", toAlter, 1, true},
		{"an operator with the right of brokers", toActAsBroker, 0, true},
		{"a coordinator", toActAsBroker, 1, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMiniature(t, 1, nil)
			leader := m.leader(m.create("wire", 1, nil, 1), 0)
			if _, err := leader.Append(transactionalBatch(metadata.Producer{ID: 7}, 0), 1, time.Now()); err != nil {
				t.Fatal(err)
			}

			// A numbered marker waits for one second, and a new log's first syncs may use that up.
			acked(t, leader, 1)
			notes := &notebook{}
			_, addr := startServer(t, Config{Authorizer: nobodyMay{except: c.right, on: theCluster}, Auditor: notes,
				Image: m.image, Producer: ingest.New(m.nodes[1].parts, nil, nil)})

			marker := kmsg.NewWriteTxnMarkersRequestMarker()
			marker.ProducerID = 7
			marker.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "wire", Partitions: []int32{0}}}
			if c.number != 0 {
				txn.NumberOrder(&marker.UnknownTags, commitlog.MarkerOrder{Coordinator: 1, Number: c.number})
			}
			req := kmsg.NewPtrWriteTxnMarkersRequest()
			req.Markers = append(req.Markers, marker)
			resp := ask[*kmsg.WriteTxnMarkersResponse](dial(t, addr), req, 1)
			checkCode(t, "the marker", resp.Markers[0].Topics[0].Partitions[0].ErrorCode, nil, nil)

			var want []audit.Event
			if c.audited {
				want = append(want, audit.Event{Principal: string(anonymous), API: "WriteTxnMarkers",
					Operation: "ALTER", ResourceType: "TOPIC", Resource: "wire", Decision: audit.Allowed,
					Detail: "abort of the transaction of producer 7 in partition 0", ErrorCode: "NONE"})
			}
			notes.mustHave(t, want...)
		})
	}
}

// TestChangesOfTokensAreAudited: the log says who has renewed or ended whose token, and who has
// tried to.
func TestChangesOfTokensAreAudited(t *testing.T) {
	t.Parallel()
	o := openOffice(t)
	token := o.create(userOf("alice"), "", "bob")
	o.notes.take()
	line := func(user string, api kmsg.Key, decision audit.Decision, code string) audit.Event {
		return audit.Event{Principal: "User:" + user, API: api.Name(), ResourceType: "USER", Resource: "User:alice",
			Detail: "delegation token " + token.TokenID, Decision: decision, ErrorCode: code}
	}

	_, _ = o.renew(userOf("bob"), token.HMAC)
	o.notes.mustHave(t, line("bob", kmsg.RenewDelegationToken, audit.Allowed, "NONE"))

	_, _ = o.expire(userOf("carol"), token.HMAC, -1)
	o.notes.mustHave(t, line("carol", kmsg.ExpireDelegationToken, audit.Denied, "DELEGATION_TOKEN_OWNER_MISMATCH"))

	_, _ = o.expire(userOf("alice"), token.HMAC, -1)
	o.notes.mustHave(t, line("alice", kmsg.ExpireDelegationToken, audit.Allowed, "NONE"))

	_, _ = o.renew(userOf("bob"), token.HMAC)
	o.notes.mustHave(t, audit.Event{Principal: "User:bob", API: "RenewDelegationToken", Decision: audit.Denied,
		ErrorCode: "DELEGATION_TOKEN_NOT_FOUND"})
}

// mustHave takes the events, and compares them with want but for their time and connection.
func (n *notebook) mustHave(t *testing.T, want ...audit.Event) {
	t.Helper()
	got := n.take()
	for i := range got {
		got[i].Time = time.Time{}
		got[i].ClientHost = ""
		got[i].Listener = ""
		got[i].ClientID = ""
	}
	if !slices.Equal(got, want) {
		t.Errorf("the audit log has %+v\nwant %+v", got, want)
	}
}
