//go:build e2e

package authorization

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"varve/e2e/compare"
	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

// unasked is one more topic and group of a user. No question names it.
const unasked = "unasked"

// An estate is a broker that is in use. It has everything that the questions of one user, the
// owner, name: topics with records, groups with offsets and a member, an open transaction, an ACL,
// a user with a password and a quota, and delegation tokens.
type estate struct {
	t        *testing.T
	pair     *pair    // without a Kafka
	owner    *session // whose names and ids fill the requests
	root     *link    // of the administrator
	postgres *testpg.Session
	secrets  []string // names, ids and contents
}

// newEstate starts the broker, and fills it. The users can log in there, and no ACL names them.
func newEstate(t *testing.T, users ...string) *estate {
	t.Helper()
	cluster := startVarve(t, users, testcluster.Set("group.consumer.max.session.timeout.ms", "600000"),
		testcluster.Set("group.consumer.session.timeout.ms", "600000"),
		testcluster.Set("group.share.max.session.timeout.ms", "600000"),
		testcluster.Set("group.share.session.timeout.ms", "600000"))
	e := &estate{t: t, pair: &pair{here: cluster.Address(1), topics: map[string][16]byte{}},
		postgres: testpg.Connect(t, cluster.Postgres.URL())}
	e.owner = e.pair.session(&user{on: onCluster, grant: nothing})
	e.root = &link{addr: e.pair.here, name: Administrator}
	t.Cleanup(e.root.close)
	e.must(e.pair.negotiate(e.root))
	e.must(e.root.warm())

	e.makeTopicsAndGroups()
	e.beginTransaction()
	e.makeUsers()
	return e
}

func (e *estate) must(err error) {
	e.t.Helper()
	if err != nil {
		e.t.Fatal(err)
	}
}

// client returns a client of the administrator.
func (e *estate) client(options ...kgo.Opt) *kgo.Client {
	e.t.Helper()
	login := plain.Auth{User: Administrator, Pass: Administrator}.AsMechanism()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(e.pair.here), kgo.SASL(login))...)
	e.must(err)
	e.t.Cleanup(client.Close)
	return client
}

func (e *estate) makeTopicsAndGroups() {
	ctx := e.t.Context()
	client := e.client()
	admin := kadm.NewClient(client)
	const content = "what a record says"
	for _, which := range []string{used, forbidden, unasked} {
		name := e.owner.user.own(which)
		topic, err := admin.CreateTopic(ctx, 1, 1, map[string]*string{"max.message.bytes": new("77777")}, name)
		e.must(err)
		e.pair.topics[name] = topic.ID
		e.secrets = append(e.secrets, name, string(topic.ID[:]))
		e.must(client.ProduceSync(ctx, &kgo.Record{Topic: name, Value: []byte(content)}).FirstErr())

		// Each topic has a group of the same name.
		var offsets kadm.Offsets
		offsets.AddOffset(name, 0, 1, -1)
		e.must(admin.CommitAllOffsets(ctx, name, offsets))
	}

	join := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	join.SetVersion(1)
	join.Group = e.owner.user.own(joined)
	join.MemberID = "BBBBBBBBBBBBBBBBBBBBBB"
	join.RebalanceTimeoutMillis = 600_000
	join.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	join.SubscribedTopicNames = []string{e.owner.user.own(unasked)}
	for _, req := range append(e.owner.shareSetup(), join) {
		_, err := e.root.until(req, func(r kmsg.Response) bool { return !compare.Busy(r) })
		e.must(err)
	}
	e.secrets = append(e.secrets, content, join.Group, join.MemberID, e.owner.user.own(busyQueue))
}

// beginTransaction writes a record in a transaction, and leaves that open.
func (e *estate) beginTransaction() {
	name := e.owner.user.own(used)
	producer := e.client(kgo.TransactionalID(name), kgo.TransactionTimeout(10*time.Minute))
	e.must(producer.BeginTransaction())
	e.must(producer.ProduceSync(e.t.Context(), &kgo.Record{Topic: name, Value: []byte("undecided")}).FirstErr())

	var err error
	e.owner.producer, _, err = producer.ProducerID(e.t.Context())
	e.must(err)
}

// makeUsers makes the password, the quota, the ACL and the tokens that the questions are about.
func (e *estate) makeUsers() {
	ctx := e.t.Context()
	admin := kadm.NewClient(e.client())
	name := "nobody-" + e.owner.user.name()
	users, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256,
		Iterations: 4096, Password: "password"}})
	e.must(err)
	e.must(users.Error())

	quotas, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &name}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 77777}}}})
	e.must(err)
	e.must(quotas[0].Err)

	reader := "User:topic-of-" + e.owner.user.name()
	acls, err := admin.CreateACLs(ctx, kadm.NewACLs().Allow(reader).AllowHosts("*").Topics(e.owner.user.own(unasked)).
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead))
	e.must(err)
	e.must(acls[0].Err)

	e.root.tokens, err = e.root.issueTokens([]*user{e.owner.user})
	e.must(err)
	e.secrets = append(e.secrets, name, reader)
	for _, token := range e.root.tokens {
		e.secrets = append(e.secrets, token.TokenID, string(token.HMAC))
	}
}

// tablesOfClients are those in Postgres that requests can change.
var tablesOfClients = []string{"topic", "topic_config", "partition", "deleted_topic", "removal", "broker_config",
	"group_config", "grp", "grp_offset", "txn", "txn_offset", "acl", "scram_credential", "client_quota",
	"delegation_token", "share_partition"}

// state returns what the cluster has, part by part: the rows in Postgres, and the administrator's
// view of what the broker keeps on its disk and in its memory.
func (e *estate) state() map[string]string {
	e.t.Helper()
	parts := map[string]string{}
	for _, table := range tablesOfClients {
		parts["table "+table] = testpg.Value[string](e.t, e.postgres,
			fmt.Sprintf("SELECT coalesce(string_agg(r::text, ' ' ORDER BY r::text), '') FROM %s AS r", table))
	}

	records := kmsg.NewPtrFetchRequest()
	records.SetVersion(12)
	records.SessionEpoch = -1
	for _, name := range slices.Sorted(maps.Keys(e.pair.topics)) {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.PartitionMaxBytes = 1 << 20
		records.Topics = append(records.Topics, kmsg.FetchRequestTopic{Topic: name,
			Partitions: []kmsg.FetchRequestTopicPartition{partition}})
	}

	for _, req := range []kmsg.Request{records, kmsg.NewPtrDescribeClusterRequest(),
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{e.owner.user.own(used)}},
		&kmsg.ConsumerGroupDescribeRequest{Groups: []string{e.owner.user.own(joined)}}} {
		answer, err := e.root.decoded(req)
		e.must(err)
		parts[kmsg.NameForKey(req.Key())] = show(answer)
	}
	return parts
}
