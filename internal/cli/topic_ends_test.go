package cli

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testpg"
)

// TestTransactionsOfRemovedRecords: records come back of two transactions that end in later
// segments. Consumers of committed records see those of the committed one alone, and what is
// written behind them. While the bucket does not have the ends, the command says so.
func TestTransactionsOfRemovedRecords(t *testing.T) {
	_, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100",
		"log.retention.check.interval.ms": "100"})
	client := newClient(t, addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
	admin := kadm.NewClient(client)
	small := "1048576"
	settings := map[string]*string{"segment.bytes": &small}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, settings, "flights"); err != nil {
		t.Fatal(err)
	}
	write := func(by *kgo.Client, topic string, i int) {
		t.Helper()
		record := &kgo.Record{Topic: topic, Value: []byte(large(i))}
		if err := by.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	// Each segment has one record.
	var producers []*kgo.Client
	for i, id := range []string{"aborts", "commits"} {
		p := newClient(t, addr, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.TransactionalID(id))
		if err := p.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		write(p, "flights", i)
		producers = append(producers, p)
	}
	write(client, "flights", 2)
	write(client, "flights", 3)
	for i, how := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		if err := producers[i].EndTransaction(t.Context(), how); err != nil {
			t.Fatal(err)
		}
	}
	awaitTiered(t, client, 3)
	var upTo kadm.Offsets
	upTo.AddOffset("flights", 0, 2, -1)
	if _, err := admin.DeleteRecords(t.Context(), upTo); err != nil {
		t.Fatal(err)
	}

	restore := func() (said string, err error) {
		p := startProgram(t, "topic", "restore", "flights", "--records", "--as", "removed", "--config",
			filepath.Join(filepath.Dir(logDir), "varve.properties"))
		err = p.end(t)
		return p.said(), err
	}
	if said, err := restore(); err == nil || !strings.Contains(said, "a transaction has its end in no segment") {
		t.Errorf("restored without the ends of transactions: %v\n%s", err, said)
	}

	write(client, "flights", 4)
	write(client, "flights", 5)
	awaitTiered(t, client, 6) // with the markers at offsets 4 and 5
	if said, err := restore(); err != nil {
		t.Fatalf("%v\n%s", err, said)
	}

	write(client, "removed", 6)
	reader := newClient(t, addr, kgo.ConsumeTopics("removed"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var got []string
	for len(got) == 0 || got[len(got)-1] != "6" {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, strings.TrimSpace(string(r.Value))) })
	}
	if all := strings.Join(got, " "); all != "1 6" {
		t.Errorf("committed: records %s, want 1 6", all)
	}
}

// TestTheEndOfATransactionIsRemoved: the bucket has a record of a transaction. All records are
// deleted before it gets the marker, which is uploaded all the same. If uploads are switched off,
// the record comes back without the marker, and the command says what is unknown.
func TestTheEndOfATransactionIsRemoved(t *testing.T) {
	const unknown = "transactions from offset 0 on count as aborted"
	if said := restoreRemovedTransaction(t, false); strings.Contains(said, unknown) {
		t.Errorf("with uploads:\n%s", said)
	}
	if said := restoreRemovedTransaction(t, true); !strings.Contains(said, unknown) {
		t.Errorf("without uploads:\n%s", said)
	}
}

// restoreRemovedTransaction deletes a committed transaction of which the bucket has the first
// record only. It restores the records, and returns what the command has said.
func restoreRemovedTransaction(t *testing.T, stopUploads bool) string {
	_, addr, logDir := startBroker(t, map[string]string{"node.id": "1", "varve.metadata.url": testpg.URL(t),
		"varve.bucket.url": "file://" + t.TempDir(), "remote.log.manager.task.interval.ms": "100",
		"log.retention.check.interval.ms": "100"})
	producer := newClient(t, addr, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.TransactionalID("commits"))
	admin := kadm.NewClient(producer)
	small := "1048576"
	settings := map[string]*string{"segment.bytes": &small}
	if _, err := admin.CreateTopic(t.Context(), 1, 1, settings, "flights"); err != nil {
		t.Fatal(err)
	}
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	for i := range 2 { // each segment has one record
		record := &kgo.Record{Topic: "flights", Value: []byte(large(i))}
		if err := producer.ProduceSync(t.Context(), record).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	awaitTiered(t, producer, 1)

	if stopUploads {
		stop := []kadm.AlterConfig{{Name: "remote.log.copy.disable", Value: new("true")}}
		if altered, err := admin.AlterTopicConfigs(t.Context(), stop, "flights"); err != nil || altered[0].Err != nil {
			t.Fatal(altered, err)
		}
	}
	var all kadm.Offsets
	all.AddOffset("flights", 0, -1, -1)
	if _, err := admin.DeleteRecords(t.Context(), all); err != nil {
		t.Fatal(err)
	}

	p := startProgram(t, "topic", "restore", "flights", "--records", "--as", "removed", "--config",
		filepath.Join(filepath.Dir(logDir), "varve.properties"))
	if err := p.end(t); err != nil {
		t.Fatalf("%v\n%s", err, p.said())
	}
	return p.said()
}
