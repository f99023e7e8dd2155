package scenario

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin"
	"varve/internal/client/kafkaops"
	"varve/internal/test/testcli"
	"varve/internal/test/testenv"
)

// A move to a stopped broker runs for as long as the test needs.
func TestManualMoves(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, "varve.console.local.enable=true").addBroker()
	c.createOn("flights", []int32{1})
	partitions := func(line string) []string { return words("cluster partitions "+line, "--brokers", c.addr) }
	mustSay(t, "no partition is moving", partitions("move-status")...)
	mustRefuse(t, "there is no partition flights-7", partitions("move -p flights/7:2")...)
	mustRefuse(t, "no such topic", partitions("move -p nothing/0:2")...)
	mustRefuse(t, "no such broker is registered", partitions("move flights -p 0:9")...)

	c.brokers[1].Stop(t)
	c.awaitVerdict("cluster health", 0, `BROKERS-DOWN \[2\]`)
	waiting := testcli.StartProgram(t, partitions("move flights -p 0:2 --wait")...)
	waiting.Await(t, "warning: flights-0: broker 2 is not live")
	waiting.Await(t, "0 of 1 partition moved")

	var moves []kafkaops.MoveProgress
	check(t, testcli.PrintsJSON(t, &moves, partitions("move-status flights")...))
	if len(moves) != 1 || moves[0].Reason != "manual" || !slices.Equal(moves[0].Adding(), []int32{2}) ||
		moves[0].CopiedBytes != nil {
		t.Fatalf("%+v", moves)
	}
	c.awaitVerdict("cluster health", 0, "UNDER-REPLICATED 0", "1 move running")
	mustSay(t, "flights 1 1", words("topic list --brokers", c.addr)...)
	mustSay(t, "", words("apply --brokers", c.addr, "-f",
		writeText(t, "cluster.yaml", "topics: [{name: flights, replicas: 1}]"))...)
	c.awaitHTTP(0, "/console/cluster", http.StatusOK, `<td>1<td>2<td class="wrap">manual`)
	c.awaitHTTP(0, "/console/topics/flights/partitions", http.StatusOK, ">moving<")

	mustSay(t, "no partition is moving", partitions("move-cancel --node 3")...)
	mustSay(t, "flights-0 OK", partitions("move-cancel --node 2")...)
	waiting.Await(t, "varve: the move of flights-0 was cancelled")

	c.start(1)
	mustSay(t, "flights-0 OK", partitions("move flights -p 0:1,2 --wait")...)
	mustRefuse(t, "has 2 replicas, and would have 1", partitions("move flights -p 0:2")...)
	mustSay(t, "flights-0 OK", partitions("move flights -p 0:2 --allow-fewer-replicas")...)
}

func TestPlanAndDrain(t *testing.T) {
	t.Parallel()
	c := startTiered(t, without("varve.balance", "the test is of the preview"), "varve.console.local.enable=true")
	mustSay(t, "OK", words("topic create flights -p 4 --brokers", c.addr)...)
	c.refuses("cluster drain 1", "leaves 0 brokers, too few for replication factor 1 of topic flights", "--force")
	c.refuses("cluster drain 1 9 --force", "broker 9 is not registered")
	c.refuses("cluster plan --balance on", `--balance "on"`)

	c.addBroker()
	preview := c.says("cluster plan", `flights-\d +\[1\] +\[2\] .*replica-balance`, `1 +- +4 -> 2 +4 -> 2`,
		"2 moves planned", "preview: varve.balance is off")
	c.says("cluster plan --drain 1", `4 -> 0 .*live, draining`, "4 moves planned")
	c.says("cluster plan --balance off", "0 moves planned .*, 0 running") // refusals and previews changed nothing

	c.says("cluster drain 1", "broker 1 is drained")
	c.says("cluster status", `(?m)^1 .* 0 +0 +live, drained`)
	c.awaitVerdict("cluster health", 0, "BALANCE .*broker 1 is drained", "TAIL ok")
	c.awaitHTTP(0, "/console/cluster", http.StatusOK, ">drained<")
	c.refuses("cluster drain 2", "too few")
	c.says("cluster drain 1 --cancel", "broker 1 is not draining")

	testcli.RunAdvice(t, preview, "cluster config set", "--brokers", c.addr)
	if said := c.says("cluster plan"); strings.Contains(said, "preview") {
		t.Errorf("the advice has not turned balancing on:\n%s", said)
	}
}

func TestDrainThatCannotFinish(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, noTakeover).addBroker()
	c.createOn("flights", []int32{2})
	c.brokers[1].Stop(t)
	c.refuses("cluster drain 2", "nothing was changed", "flights-0: the partition is offline")
	c.refuses("cluster drain 2 --force --timeout 1ms", "not drained within 1ms", "is draining, and has 1 replica")
	c.refuses("cluster status", "stopped.*, draining", "blocked, 1 partition such as flights-0")

	for _, end := range []struct {
		do   func(*testcli.Program)
		want string
	}{
		{func(p *testcli.Program) { p.Interrupt() }, "varve: interrupted; the drain continues"},
		{func(*testcli.Program) { c.says("cluster drain 2 --cancel") }, "varve: the drain of broker 2 was cancelled"},
	} {
		waiting := testcli.StartProgram(t, words("cluster drain 2 --force --config", c.config)...)
		waiting.Await(t, "1 replica left")
		end.do(waiting)
		waiting.Await(t, end.want)
	}
}

func TestPlanAndDrainBehindACLs(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startAPIRig(t, nil)
	r.fill("secret", 1)
	const plan, drain = "cluster plan --drain 1", "cluster drain 1 --force --no-wait --format json"
	r.needs(plan, kmsg.ACLOperationDescribe, admin.ClusterResource)
	mustSay(t, "secret-0", r.as("admin", plan)...)
	out := mustSay(t, "too few brokers", r.as("alice", plan)...)

	r.needs(drain, kmsg.ACLOperationAlter, admin.ClusterResource)
	mustRefuse(t, "of a topic on which this user lacks Describe", r.as("alice", "cluster drain 1")...)
	out += mustSay(t, `"draining": true`, r.as("alice", drain)...)
	r.awaitAudit(`"User:alice".*drain of brokers \[1\]`)
	if strings.Contains(out, "secret") {
		t.Errorf("a hidden topic is named:\n%s", out)
	}
}

func TestStatusSaysWhatOnlyDisksHave(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t, without("varve.tail.interval.ms", "health has to warn of that"))
	c.create()
	c.produce(c.client, "key")
	mustSay(t, "losing all disks now loses ", "cluster", "status", "--brokers", c.addr) // before the next report
	c.createOn("local", []int32{1}, noUploads)
	c.awaitVerdict("cluster health", 0, "TAIL warning: varve.tail.interval.ms is 0.* at least .* 1 topic without")
}
