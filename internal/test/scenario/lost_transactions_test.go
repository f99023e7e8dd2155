package scenario

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// protocols are the clients with and without an epoch for each transaction (KIP-890).
var protocols = map[string][]kgo.Opt{"epoch bumps": nil, "one epoch": {oneEpoch}}

// tenRecords returns records with one value.
func tenRecords(value string) (records []*kgo.Record) {
	for range 10 {
		records = append(records, kgo.StringRecord(value))
	}
	return records
}

// tryCommit asks the coordinator of "till" to commit, and returns its first answer about the transaction.
func (c *tieredCluster) tryCommit(producer *kgo.Client) (answer error) {
	c.t.Helper()
	id, epoch, err := producer.ProducerID(c.t.Context())
	check(c.t, err)
	req := &kmsg.EndTxnRequest{TransactionalID: "till", ProducerID: id, ProducerEpoch: epoch, Commit: true}
	resp, err := req.RequestWith(c.t.Context(), producer)
	check(c.t, err)
	return kerr.ErrorForCode(resp.ErrorCode)
}

// wantAborted checks that producer cannot commit, and that its successor can.
func (c *tieredCluster) wantAborted(producer *kgo.Client, options []kgo.Opt, before string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), processTime)
	defer cancel()
	if err := producer.EndTransaction(ctx, kgo.TryCommit); err == nil || ctx.Err() != nil {
		c.t.Fatalf("the commit: got %v, want a refusal", err)
	}
	c.brokers[0].Await(c.t, "a producer is fenced because")

	successor := c.newClient(append(options, kgo.TransactionalID("till"))...)
	beginWith(c.t, successor, "next")
	mustEnd(c.t, successor, kgo.TryCommit)
	c.wantValues("flights", before+"next")
}

func TestATransactionThatHasLostRecordsNeverCommits(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for protocol, options := range protocols {
		for _, lost := range []string{"all", "some"} {
			t.Run(protocol+" "+lost, func(t *testing.T) {
				t.Parallel()
				c := startTiered(t, fastTails)
				c.create()
				mustProduce(t, c.client, "plain")
				c.awaitTail(1)
				producer := c.newClient(append(options, kgo.TransactionalID("till"))...)
				check(t, producer.BeginTransaction())
				if lost == "some" {
					c.write(producer, tenRecords("shipped")...)
					c.awaitTail(11)
				}
				c.blockTails()
				c.write(producer, tenRecords("lost")...)
				c.lose()
				check(t, os.RemoveAll(c.logDirs[0]))
				c.start(0)

				if err := c.tryCommit(producer); !errors.Is(err, kerr.ConcurrentTransactions) {
					t.Fatalf("a commit while the partition is offline: got %v, want it to wait", err)
				}
				_, err := c.admin.ElectLeaders(t.Context(), kadm.ElectLiveReplica, kadm.TopicsSet{"flights": {0: {}}})
				check(t, err)
				c.awaitVerdict("cluster health", 1, "LOSS flights-0 may have lost records from offset 1 on")
				if lost == "some" {
					// They are refused, unless the coordinator has yet to load the abort.
					_ = producer.ProduceSync(t.Context(), tenRecords("later")...)
				}
				c.wantAborted(producer, options, "plain ")
			})
		}
	}
}

// The disk forgets the end of the only log: an abort marker, and the records of the next transaction.
func TestATruncatedLogAbortsItsTransactions(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startTiered(t)
	c.create("remote.storage.enable=false")
	options := protocols["one epoch"]
	producer := c.newClient(append(options, kgo.TransactionalID("till"))...)
	beginWith(t, producer, "aborted")
	kept, err := os.Stat(c.file(0, 0))
	check(t, err)
	c.endAt(producer, kgo.TryAbort, 1)
	beginWith(t, producer, "lost")
	c.brokers[0].Stop(t)
	check(t, os.Truncate(c.file(0, 0), kept.Size()))
	c.start(0)

	c.awaitVerdict("cluster health", 1, "may have lost records from offset 0 on", "lost offsets 1 to 2")
	c.wantAborted(producer, options, "")
}

// One broker without node.id is killed and loses its disk. Nobody runs a command.
func TestATransactionOnTheBucketPathOutlivesItsOnlyDisk(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	for protocol, options := range protocols {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			c := newTiered(t, testpg.URL(t))
			c.killable = true
			c.options = []testcluster.ClusterOption{testcluster.AutoIDs()}
			c.addBroker().createOn("flights", []int32{c.built.NodeID(t, 1)}, "varve.replication.path=bucket",
				"varve.replication.fallback=none")
			producer := c.newClient(append(options, kgo.TransactionalID("till"))...)
			check(t, producer.BeginTransaction())
			c.write(producer, tenRecords("a")...)
			c.lose()
			check(t, os.RemoveAll(c.logDirs[0]))
			c.start(0)

			c.write(producer, tenRecords("b")...)
			mustEnd(t, producer, kgo.TryCommit)
			c.wantValues("flights", strings.TrimSpace(strings.Repeat("a ", 10)+strings.Repeat("b ", 10)))
			c.awaitCount(0, `SELECT count(*) FROM partition_loss`)
		})
	}
}
