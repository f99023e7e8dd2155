package aged_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli"
	"varve/internal/test/aged"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testpg"
	_ "varve/tiering/s3" // the driver of the mocks
)

func TestMain(m *testing.M) { os.Exit(testpg.Main(m).Run()) }

const (
	brokers = 2 // and as many partitions and replicas of each topic
	timeout = 3 * time.Minute
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type cluster struct {
	*testcluster.Cluster
	t      *testing.T
	store  *aged.Store
	sql    *testpg.Session
	client *kgo.Client
}

// start returns a cluster that serves the topics' histories.
func start(t *testing.T, option testcluster.ClusterOption, topics ...*aged.Topic) *cluster {
	c := &cluster{t: t, store: aged.NewStore("p/")}
	c.Cluster = testcluster.New(t, inprocess.Run(), testcluster.ManualJobs(), testcluster.Brokers(brokers),
		testcluster.MockBucket(c.store), testcluster.Settings("log.retention.ms=-1", "log.segment.bytes=1048576",
			"varve.table.commit.interval.ms=100", "varve.console.local.enable=true"), option)
	c.sql = testpg.Connect(t, c.DatabaseURL())
	for _, topic := range topics {
		c.varve("topic create %s -p %d -r %[2]d -c varve.table.enable=%t", topic.Name, brokers, topic.Files > 0)
	}
	c.await(`SELECT count(*) > 0 FROM iceberg_table`, "table-commit")
	c.StopAll(t)
	check(t, aged.Generate(t.Context(), c.DatabaseURL(), c.store, topics...))
	c.StartAll(t)
	c.awaitReplicas()
	c.await(`SELECT NOT bool_or(stale) FROM iceberg_table`, "table-commit")

	var err error
	c.client, err = kgo.NewClient(kgo.SeedBrokers(c.Address(1)), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(10*time.Millisecond))
	check(t, err)
	t.Cleanup(c.client.Close)
	return c
}

func (c *cluster) admin() *kadm.Client { return kadm.NewClient(c.client) }

// await runs jobs until a query selects true.
func (c *cluster) await(query string, jobs ...string) {
	c.t.Helper()
	testcluster.Eventually(c.t, timeout, func() error {
		if c.RunJobs(c.t, jobs...); !testpg.Value[bool](c.t, c.sql, query) {
			return errors.New("still false: " + query)
		}
		return nil
	})
}

func (c *cluster) awaitReplicas() {
	c.t.Helper()
	c.await(`SELECT bool_and(isr @> replicas AND recovery = 0) FROM partition`)
}

// varve runs a command that must succeed, and returns its output.
func (c *cluster) varve(format string, args ...any) string {
	c.t.Helper()
	line := strings.Fields(fmt.Sprintf(format, args...))
	if i := slices.Index(line, "--config"); i >= 0 {
		line = slices.Insert(line, i+1, c.ConfigFile(1))
	} else {
		line = append(line, "--brokers", c.Bootstrap())
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), timeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	if cli.Run(ctx, line, cli.Env{Stdin: strings.NewReader(""), Stdout: &stdout, Stderr: &stderr}) != 0 {
		c.t.Errorf("varve %s: %s%s", line, &stdout, &stderr)
	}
	return stdout.String()
}
