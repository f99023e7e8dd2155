package scenario

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/tiering/buckettest"
)

// ofEvents continues a FROM clause with the partitions of the topic events.
const ofEvents = "partition JOIN topic USING (topic_id) WHERE name = 'events' AND "

func TestABrokerWithoutTheBucketGivesUpItsPartitions(t *testing.T) {
	testenv.CI(t)
	store := buckettest.Kind{Conditions: true}.NewStore()
	other := httptest.NewServer(store)
	t.Cleanup(other.Close)
	var isDenied atomic.Bool
	c := startTakeoverCluster(t, testcluster.MockBucket(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if isDenied.Load() {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		store.ServeHTTP(w, r)
	})))
	location, _, _ := strings.Cut(c.BucketURL(), "endpoint=")
	c.Add(t, testcluster.Set("varve.bucket.url", location+"endpoint="+other.URL))
	c.create("events", 2, 1, strictSettings...)
	c.create("copied", 2, 2, append([]string{"min.insync.replicas=2"}, strictSettings...)...)
	producer := c.client()
	c.produce(producer, "events", "a", "b")
	c.produce(producer, "copied", "a", "b")

	// Broker 1 is the controller, too.
	isDenied.Store(true)
	c.produce(producer, "events", "c", "d")
	c.produce(producer, "copied", "c", "d")
	c.await(2, ofEvents+"leader = 2")
	eventuallySays(t, "broker 1 cannot write to the bucket: brokers that can write take over",
		words("cluster status --brokers", c.Bootstrap())...)

	isDenied.Store(false)
	c.await(1, ofEvents+"leader = 1")
	c.await(0, "broker_config WHERE broker_id = -5")
	c.produce(producer, "events", "e", "f")
	c.expect(c.reader("events"), "a", "b", "c", "d", "e", "f")
	c.expect(c.reader("copied"), "a", "b", "c", "d")
	c.awaitLeadersWithoutLoss()
}

func TestADrainedBrokerIsTheLastResort(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Proxies())
	c.create("events", 1, 1, strictSettings...)
	c.create("direct", 1, 1)
	c.produce(c.client(), "events", "a")
	second := c.Add(t)
	mustSay(t, "", words("cluster drain 2 --no-wait --force --config", c.ConfigFile(1))...)
	c.await(0, "partition WHERE replicas <> '{1}'")
	c.cutOff()
	c.await(1, ofEvents+"leader = 2 AND recovery = 0")
	c.expect(c.clientOf(2, kgo.ConsumeTopics("events")), "a")

	// Both brokers have a node.id.
	status, _ := testcli.VarveSays(t, words("cluster status --brokers", second.Addr)...) // it fails without a leader
	testcli.RunAdvice(t, status, "cluster partitions elect direct", "--brokers", second.Addr)
	c.await(0, "partition WHERE leader <> 2 OR recovery = 1")
}

func TestPartitionsBeginAndAreTakenOverInTheirRack(t *testing.T) {
	testenv.CI(t)
	c := startTakeoverCluster(t, testcluster.Proxies(), testcluster.Set("broker.rack", "a"),
		testcluster.Disable("varve.balance", "it would correct a wrong placement"))
	c.Add(t, testcluster.Set("broker.rack", "b"))
	c.Add(t)
	c.create("events", 4, 1, append([]string{"varve.leader.rack=a"}, strictSettings...)...)
	c.produce(c.client(), "events", "a")
	_, err := kadm.NewClient(c.client()).CreatePartitions(c.ctx, 4, "events")
	c.check(err)
	c.await(8, ofEvents+"leader IN (1, 3)")

	c.cutOff()
	c.await(8, ofEvents+"leader = 3")
}
