package main

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"varve/internal/cli/pgserver"
	"varve/internal/test/testcluster"
)

// quickTier has uploads and local retention follow at once.
const quickTier = "remote.log.manager.task.interval.ms: 1000\nlog.retention.check.interval.ms: " +
	"1000\nvarve.metadata.standby.lag.ms: 0\n"

// startVarveCluster runs three times `varve broker` with one Postgres and one file:// bucket, and
// more settings in YAML.
func startVarveCluster(binary, dir, durability, more string) (*cluster, error) {
	bucket := filepath.Join(dir, "bucket")
	if err := os.MkdirAll(bucket, 0o755); err != nil {
		return nil, err
	}
	c, err := startVarveClusterOn(binary, dir, "file://"+bucket, "varve.durability: "+durability+"\n"+more)
	if err == nil {
		c.configs = map[string]*string{"remote.storage.enable": text("false")}
	}
	return c, err
}

// startVarveClusterOn is startVarveCluster with any bucket, whose credentials are in env. Its
// topics are tiered. {id} in more stands for a broker's id.
func startVarveClusterOn(binary, dir, bucketURL, more string, env ...string) (*cluster, error) {
	firstPort, release, err := testcluster.ReservePorts(clusterSize)
	if err != nil {
		return nil, err
	}
	pg, err := pgserver.Start(context.Background(), pgserver.Options{Dir: filepath.Join(dir, "postgres")})
	if err != nil {
		return nil, errors.Join(err, release())
	}

	c := &cluster{pgURL: pg.URL(), pgPid: pg.Pid(),
		services: func() error { return errors.Join(pg.Stop(), release()) }}
	c.newNode = func(id, port int) (*node, error) {
		n := &node{addr: loopback(port), dir: filepath.Join(dir, fmt.Sprint("broker-", id))}
		n.start = func() (*broker, error) { return launch(testcluster.NewBroker(binary, n.dir, n.config(), env...)) }
		settings := fmt.Sprintf("node.id: %d\nlisteners: PLAINTEXT://%s\nvarve.http.listen: 127.0.0.1:0\n"+
			"log.dirs: %q\nvarve.metadata.url: %q\nvarve.bucket.url: %q\n%s",
			id, n.addr, n.logDir(), pg.URL(), bucketURL, strings.ReplaceAll(more, "{id}", fmt.Sprint(id)))
		return n, errors.Join(os.MkdirAll(n.dir, 0o755), os.WriteFile(n.config(), []byte(settings), 0o600))
	}

	// Each broker has a fixed port, so that clients find it again after a restart.
	for i := range clusterSize {
		n, err := c.newNode(i+1, firstPort+i)
		if err != nil {
			return nil, errors.Join(err, c.end())
		}
		c.nodes = append(c.nodes, n)
	}

	if err := c.nodes[0].run(); err != nil { // alone: it makes the schema
		return nil, errors.Join(err, c.end())
	}
	return c.complete(runAll(c.nodes[1:]))
}

// config is the configuration file of a Varve node.
func (n *node) config() string { return filepath.Join(n.dir, "varve.yaml") }

// logDir is the log directory of a Varve node.
func (n *node) logDir() string { return filepath.Join(n.dir, "log") }

// startKafkaCluster runs three nodes that are broker and controller at once. Their script gets args.
func startKafkaCluster(script, dir string, configs map[string]*string, args ...string) (*cluster, error) {
	// Each node has two ports: the first for clients, and the next for its controller.
	firstPort, release, err := testcluster.ReservePorts(2 * clusterSize)
	if err != nil {
		return nil, err
	}
	c := &cluster{quorum: true, services: release, configs: configs}
	var voters []string
	for i := range clusterSize {
		voters = append(voters, fmt.Sprintf("%d@%s", i+1, loopback(firstPort+2*i+1)))
	}

	// All nodes need the same cluster id, which the script takes from the environment.
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	if err := os.Setenv("KAFKA_CLUSTER_ID", base64.RawURLEncoding.EncodeToString(id[:])); err != nil {
		return nil, errors.Join(err, release())
	}

	for i := range clusterSize {
		port := firstPort + 2*i
		n := &node{addr: loopback(port), dir: filepath.Join(dir, fmt.Sprint("broker-", i+1))}
		if err := os.MkdirAll(n.dir, 0o755); err != nil {
			return nil, errors.Join(err, release())
		}
		n.start = func() (*broker, error) {
			own := []string{"--port", fmt.Sprint(port), "--node-id", fmt.Sprint(i + 1),
				"--voters", strings.Join(voters, ","), "transaction.state.log.replication.factor=3",
				"transaction.state.log.min.isr=2", "offsets.topic.replication.factor=3",
				"share.coordinator.state.topic.replication.factor=3", "share.coordinator.state.topic.min.isr=2"}
			b, err := startKafka(script, n.dir, append(own, args...)...)
			if err != nil { // the process may run although it does not answer
				_ = exec.Command(script, "kill", "--dir", n.dir).Run()
			}
			return b, err
		}
		c.nodes = append(c.nodes, n)
	}
	return c.complete(runAll(c.nodes))
}
