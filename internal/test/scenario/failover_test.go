package scenario

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

// TestPostgresFailsOverWithLoss: a standby takes over that does not know a topic. The brokers know
// it: its records stay, and it goes on with all replicas. So do the topics that the standby knows,
// although nobody changes any metadata.
func TestPostgresFailsOverWithLoss(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	var brokers []*testcli.Program
	var seeds []string
	for id := 1; id <= 2; id++ {
		p, addr, _ := startBroker(t, map[string]string{"node.id": fmt.Sprint(id), "varve.metadata.url": pg.URL()})
		brokers = append(brokers, p)
		seeds = append(seeds, addr)
	}

	client := newClient(t, seeds[0], kgo.SeedBrokers(seeds...), kgo.UnknownTopicRetries(-1))
	ctx, cancel := context.WithTimeout(t.Context(), 2*processTime)
	defer cancel()

	produce := func(topic string) {
		t.Helper()
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr(); err != nil {
			t.Fatalf("%s: %v\n%s", topic, err, brokers[0].Said())
		}
	}
	create := func(topic string) error {
		both := "2"
		_, err := kadm.NewClient(client).CreateTopic(ctx, 1, 2, map[string]*string{"min.insync.replicas": &both}, topic)
		return err
	}

	// The standby has come as far as Save, and has only one of the two topics. Postgres is just
	// back when the other one is made, so this may take several attempts.
	check(t, create("kept"))
	produce("kept")
	pg.Save()
	eventually(t, func() error {
		if err := create("lost"); !errors.Is(err, kerr.TopicAlreadyExists) { // an attempt has lost its response
			return err
		}
		return nil
	})
	produce("lost")

	// Both replicas of both topics have to be in sync, or these records are not acknowledged.
	pg.FailOver()
	produce("lost")
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{"lost": {0: kgo.NewOffset().AtStart()}})
	for read := 0; read < 2; {
		fetched := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of 2 records are left\n%s", read, brokers[0].Said())
		}
		read += fetched.NumRecords()
	}
	produce("kept")

	for _, p := range brokers {
		p.Stop(t)
	}
}

// TestCoordinatorCutOffFromPostgres: a broker goes on coordinating its groups while Postgres is
// away for all brokers. It stops when it alone is cut off, and the others have replaced it.
func TestCoordinatorCutOffFromPostgres(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const session = 3 * time.Second
	pg := testpg.Server(t)
	link, linked := testcli.ProxiedDatabase(t, pg.URL())

	// The first broker reaches Postgres by the link, which can be cut. It is the one that is asked.
	var first groupClient
	for id, database := range []string{linked, pg.URL()} {
		_, addr, _ := startBroker(t, map[string]string{"node.id": fmt.Sprint(id + 1), "varve.metadata.url": database,
			"broker.session.timeout.ms": fmt.Sprint(session.Milliseconds()), "broker.heartbeat.interval.ms": "500"})
		if id == 0 {
			first.Client = newClient(t, addr)
		}
	}

	// A coordinator does not know the member that the heartbeats are from. Any other answer would
	// say that it does not coordinate.
	group := first.coordinated(t)
	same := func() string { return group }
	first.await(t, kerr.UnknownMemberID, same)
	pg.Stop()
	testwait.Throughout(t, 2*session, "it coordinates while Postgres is away for all",
		func() bool { return first.beat(t, group) == kerr.UnknownMemberID })

	pg.Start()
	link.Cut(testcluster.Refused)
	first.await(t, kerr.NotCoordinator, same)
	link.Heal()
	first.await(t, kerr.UnknownMemberID, func() string { return first.coordinated(t) })
}

// A groupClient asks one broker about groups, as whose coordinator it is addressed.
type groupClient struct{ *kgo.Client }

// ask returns the broker's answer to req.
func (c groupClient) ask(t *testing.T, req kmsg.Request) kmsg.Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), processTime)
	defer cancel()
	resp, err := c.SeedBrokers()[0].RetriableRequest(ctx, req)
	check(t, err)
	return resp
}

// coordinated returns a group that broker 1 coordinates, as soon as brokers 1 and 2 both have their
// share of the groups.
func (c groupClient) coordinated(t *testing.T) string {
	t.Helper()
	for i, shared := 0, false; i < 100_000; i++ {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.CoordinatorKeys = []string{fmt.Sprint("group-", i)}
		node := c.ask(t, find).(*kmsg.FindCoordinatorResponse).Coordinators[0].NodeID
		if node == 1 && shared {
			return find.CoordinatorKeys[0]
		}
		shared = shared || node == 2
	}
	t.Fatal("the brokers do not share the groups")
	return ""
}

// beat sends the heartbeat of a member that the group does not have, and returns the answer.
func (c groupClient) beat(t *testing.T, group string) error {
	t.Helper()
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group = group
	req.MemberID = "stranger"
	return kerr.ErrorForCode(c.ask(t, req).(*kmsg.HeartbeatResponse).ErrorCode)
}

// await sends heartbeats until the answer is want.
func (c groupClient) await(t *testing.T, want error, group func() string) {
	t.Helper()
	testwait.Until(t, processTime, want.Error(), func() bool { return c.beat(t, group()) == want })
}

// Postgres loses a commit, and its coordinator dies.
func TestADecisionOutlivesItsCoordinator(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	c := newTiered(t, pg.URL())
	c.killable = true
	c.addBroker().addBroker().createOn("flights", []int32{1, 2})
	mustProduce(t, c.client, "input")
	end := c.commitInTransaction(1)
	pg.Save()
	end(kgo.TryCommit)
	c.wantValues("flights", "input copied")

	found := c.admin.FindTxnCoordinators(t.Context(), "copier-1")["copier-1"]
	check(t, found.Err)
	c.brokers[found.NodeID-1].Kill(t)
	pg.FailOver()
	c.start(int(found.NodeID - 1))
	c.wantCommittedOffset("flights", 1)
}
