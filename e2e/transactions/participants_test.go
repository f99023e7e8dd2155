//go:build e2e

package transactions

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testcluster"
)

// TestLostParticipant: a transaction has written to two topics, and one of them cannot take its
// marker any more. The other one gets it, and the producer's next transaction is committed. A commit waits
// for an offline partition, which may have lost records, and an abort does not.
func TestLostParticipant(t *testing.T) {
	cluster := testcluster.StartCluster(t, t.TempDir(), 3)
	for _, fate := range []string{"deleted", "offline", "offline-aborted"} {
		t.Run(fate, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			kept := "beside-" + fate
			makeTopic(t, cluster, kept, 1)
			producer := newClient(t, cluster, kgo.TransactionalID(fate), kgo.DefaultProduceTopic(kept),
				kgo.TransactionTimeout(5*time.Minute))

			// The broker that may be killed is not the coordinator.
			holder := coordinatorOf(ctx, t, producer, fate)%3 + 1
			makeTopicAt(ctx, t, producer, fate, holder)
			if err := producer.BeginTransaction(); err != nil {
				t.Fatal(err)
			}
			if err := producer.ProduceSync(ctx, kgo.StringRecord("first"),
				&kgo.Record{Topic: fate, Value: []byte("first")}).FirstErr(); err != nil {
				t.Fatal(err)
			}

			how, want := kgo.TryCommit, []string{"first", "next"}
			switch fate {
			case "deleted":
				if _, err := kadm.NewClient(newClient(t, cluster)).DeleteTopic(ctx, fate); err != nil {
					t.Fatal(err)
				}
			case "offline":
				cluster.Broker(holder).Kill(t)
				cluster.Broker(holder).Start(t)
			case "offline-aborted":
				cluster.Broker(holder).Kill(t)
				how, want = kgo.TryAbort, want[1:]
			}
			if err := producer.EndTransaction(ctx, how); err != nil {
				t.Fatal(err)
			}
			commit(ctx, t, producer, "next")
			if seen := readUntil(ctx, t, cluster, kept, "next"); !slices.Equal(seen, want) {
				t.Errorf("readers of committed records see %v", seen)
			}

			switch fate {
			case "offline":
				readUntil(ctx, t, cluster, fate, "first")
			case "offline-aborted": // the marker has waited for the partition
				cluster.Broker(holder).Start(t)
				if err := newClient(t, cluster).ProduceSync(ctx,
					&kgo.Record{Topic: fate, Value: []byte("last")}).FirstErr(); err != nil {
					t.Fatal(err)
				}
				if seen := readUntil(ctx, t, cluster, fate, "last"); len(seen) != 1 {
					t.Errorf("readers of committed records see %v", seen)
				}
			}
		})
	}
}

// makeTopicAt makes a topic of one partition, whose only replica is on the given broker.
func makeTopicAt(ctx context.Context, t *testing.T, client *kgo.Client, name string, broker int) {
	t.Helper()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = name
	topic.NumPartitions = -1
	topic.ReplicationFactor = -1
	topic.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(broker)}}}
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("1")}}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)

	resp, err := req.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// TestStatusAfterARestart: the coordinator of a long transaction restarts. `varve cluster status`
// must not advise to abort the transaction, which its producer can still commit.
func TestStatusAfterARestart(t *testing.T) {
	const name = "patient"
	cluster := testcluster.StartCluster(t, t.TempDir(), 1)
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.Address(1)), kgo.TransactionalID(name),
		kgo.DefaultProduceTopic(name), kgo.TransactionTimeout(10*time.Minute), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	// The report leaves out transactions whose last record is recent.
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(ctx, &kgo.Record{Timestamp: time.Now().Add(-time.Hour)}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	cluster.Broker(1).Kill(t)
	cluster.Broker(1).Start(t)
	testcluster.Eventually(t, time.Minute, func() error {
		described, err := kadm.NewClient(producer).DescribeTransactions(ctx, name)
		if err != nil {
			return err
		}
		return described[name].Err
	})

	// The exit code is about the cluster's health, which does not matter here.
	out, _ := exec.CommandContext(ctx, testcluster.Binary(t), "cluster", "status", "--bootstrap",
		cluster.Address(1)).CombinedOutput()
	if !strings.Contains(string(out), cluster.Address(1)) || strings.Contains(string(out), "abort it") {
		t.Errorf("it says:\n%s", out)
	}
	if err := producer.EndTransaction(ctx, kgo.TryCommit); err != nil {
		t.Errorf("the commit: %v", err)
	}
}
