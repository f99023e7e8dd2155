//go:build e2e

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// An office has Kafka's tools for three brokers, which encrypt and want a password.
type office struct {
	*testcluster.Cluster
	t     *testing.T
	login string // path of the tools' settings
}

func (o *office) run(class string, args ...string) string {
	o.t.Helper()
	return java(o.t, "", class, append([]string{"--bootstrap-server", o.Bootstrap(), "--command-config", o.login},
		args...)...)
}

// file writes a plan of partitions for a tool.
func (o *office) file(partitions string) string {
	o.t.Helper()
	path := filepath.Join(o.t.TempDir(), "in.json")
	text := fmt.Sprintf(`{"version":1,"partitions":[%s]}`, partitions)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		o.t.Fatal(err)
	}
	return path
}

// described waits until the description of the topic has all texts.
func (o *office) described(texts ...string) {
	o.t.Helper()
	testcluster.Eventually(o.t, time.Minute, func() error {
		out := o.run(tools+"TopicCommand", "--describe", "--topic", "moved")
		for _, text := range texts {
			if !regexp.MustCompile(text).MatchString(out) {
				return fmt.Errorf("no %q in:\n%s", text, out)
			}
		}
		return nil
	})
}

const reassign = tools + "reassign.ReassignPartitionsCommand"

// TestAdminToolsOfACluster runs the tools that move replicas and leaders on three brokers.
func TestAdminToolsOfACluster(t *testing.T) {
	testenv.All(t)
	safety := secure(t, 3, byPassword)
	racks := []testcluster.ClusterOption{testcluster.SetBroker(1, "broker.rack", "a"),
		testcluster.SetBroker(2, "broker.rack", "b"), testcluster.SetBroker(3, "broker.rack", "c")}
	o := &office{testcluster.StartCluster(t, t.TempDir(), 3, append(safety.cluster, racks...)...), t, safety.files(t)}

	has(t, o.run(tools+"TopicCommand", "--create", "--topic", "moved", "--replica-assignment", "1:2,2:3"),
		"Created topic moved")
	o.described(`ReplicationFactor: 2`, `Partition: 0\tLeader: 1\tReplicas: 1,2\tIsr: 1,2`,
		`Partition: 1\tLeader: 2\tReplicas: 2,3\tIsr: 2,3`)
	kcatProduce(t, o.Bootstrap(), "moved", "none", values(0, 2000, "moved"))

	move := o.file(`{"topic":"moved","partition":0,"replicas":[3,1]},
		{"topic":"moved","partition":1,"replicas":[1,2,3]}`)
	has(t, o.run(reassign, "--reassignment-json-file", move, "--execute", "--throttle", "50000000"),
		"Successfully started partition reassignments for moved-0,moved-1")
	testcluster.Eventually(t, time.Minute, func() error {
		out := o.run(reassign, "--reassignment-json-file", move, "--verify")
		if strings.Count(out, "is completed") != 2 || !strings.Contains(out,
			"Clearing topic-level throttles on topic moved") {
			return fmt.Errorf("not verified:\n%s", out)
		}
		return nil
	})
	has(t, o.run(reassign, "--list"), "No partition reassignments found")
	o.described(`Partition: 0\tLeader: \d\tReplicas: 3,1\tIsr: `, `Partition: 1\tLeader: \d\tReplicas: 1,2,3\tIsr: `)

	elections := o.file(`{"topic":"moved","partition":0},{"topic":"moved","partition":1}`)
	o.run(tools+"LeaderElectionCommand", "--election-type", "preferred", "--path-to-json-file", elections)
	o.described(`Partition: 0\tLeader: 3\tReplicas: 3,1`, `Partition: 1\tLeader: 1\tReplicas: 1,2,3`)

	has(t, o.run("kafka.admin.ConfigCommand", "--entity-type", "brokers", "--entity-default", "--alter", "--add-config",
		"log.cleaner.threads=1"), "Completed updating default config")
	has(t, o.run("kafka.admin.ConfigCommand", "--entity-type", "brokers", "--entity-name", "2", "--describe", "--all"),
		"broker.rack=b", "log.cleaner.threads=1")
	has(t, o.run(tools+"BrokerApiVersionsCommand"), "(id: 1 rack: a", "(id: 2 rack: b", "(id: 3 rack: c")
	has(t, o.run(tools+"LogDirsCommand", "--describe", "--topic-list", "moved"), `"broker":1`, `"broker":2`,
		`"broker":3`, `"partition":"moved-1"`)

	o.loseBroker()
}

// loseBroker kills the third broker, starts it again, and takes it out of the cluster.
func (o *office) loseBroker() {
	t := o.t
	t.Helper()
	o.Broker(3).Kill(t)
	has(t, o.run(tools+"TopicCommand", "--describe", "--under-replicated-partitions"), "Topic: moved\tPartition: 0",
		"Topic: moved\tPartition: 1")
	if got := len(kcatRead(t, o.Bootstrap(), "moved", 2000)); got != 2000 {
		t.Errorf("%d records of 2000 with a broker down", got)
	}

	o.Broker(3).Start(t)
	testcluster.Eventually(t, time.Minute, func() error {
		if out := o.run(tools+"TopicCommand", "--describe", "--under-replicated-partitions"); strings.Contains(out,
			"moved") {
			return fmt.Errorf("still short of replicas:\n%s", out)
		}
		return nil
	})
	away := o.file(`{"topic":"moved","partition":0,"replicas":[2,1]},{"topic":"moved","partition":1,"replicas":[1,2]}`)
	o.run(reassign, "--reassignment-json-file", away, "--execute")
	o.described(`Partition: 0\tLeader: \d\tReplicas: 2,1\tIsr: `, `Partition: 1\tLeader: \d\tReplicas: 1,2\tIsr: `)
	o.Broker(3).Stop(t)
	has(t, java(t, "", tools+"ClusterTool", "unregister", "--bootstrap-server", o.Address(1),
		"--command-config", o.login, "--id", "3"),
		"Broker 3 is no longer registered.")
	has(t, java(t, "", tools+"ClusterTool", "list-endpoints", "--bootstrap-server", o.Address(1),
		"--command-config", o.login, "--include-fenced-brokers"), "unfenced")
}
