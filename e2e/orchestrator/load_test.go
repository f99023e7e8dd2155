//go:build e2e

package orchestrator

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/historycheck"
	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

const (
	plain         = "plain"            // of an idempotent producer
	transacted    = "transactions"     // which are committed and aborted
	copies        = "copies-compacted" // of those, by a group that commits its offsets in transactions
	open          = "open"             // of transactions that span the whole sequence
	openCompacted = "open-compacted"
	probed        = "probed" // tells whether partitions take writes, in ephemeral sequences

	partitions = 3
	// stepWait is how long the orchestrator waits at most for commits between two steps.
	stepWait = 10 * time.Second
	// maxTransactionTimeout is the default of transaction.max.timeout.ms.
	maxTransactionTimeout = 15 * time.Minute
)

// A load is the clients of one sequence. It is light, because many sequences share a machine.
type load struct {
	*cluster
	history   *historycheck.History
	stopPlain func(within time.Duration) error
	writers   *historycheck.Writers
	copiers   *historycheck.Copiers
	libraries []*libraryWriter

	committer, aborter *kgo.Client // of the open transactions
	opened             time.Time
}

// startLoad creates the topics, and returns when each has acknowledged records.
func startLoad(c *cluster, p plan) *load {
	l := &load{cluster: c, history: historycheck.New()}
	l.createTopics(p, "delete", partitions, plain, transacted)
	l.createTopics(p, "compact", partitions, copies)
	l.createTopics(p, "delete", 1, open)
	l.createTopics(p, "compact", 1, openCompacted)

	file, err := os.Create(filepath.Join(c.logs, "clients.log"))
	c.must(err)
	logf := func(format string, args ...any) { _, _ = fmt.Fprintln(file, now(), fmt.Sprintf(format, args...)) }
	addr := c.service.Addr()
	producer, err := historycheck.StartLoad(l.history, historycheck.LoadConfig{Addr: addr, Topic: plain,
		Partitions: partitions, Producers: 1, PerSecond: 10, Size: 1000, Seed: p.seed})
	c.must(err)
	var once sync.Once
	l.stopPlain = func(within time.Duration) (err error) {
		once.Do(func() { err = producer.Stop(within) })
		return err
	}
	l.writers = historycheck.StartWriters(l.history, historycheck.WritersConfig{Addr: addr, Topic: transacted,
		Partitions: partitions, Writers: 2, PerSecond: 2, OpenFor: 700 * time.Millisecond, Seed: p.seed, Logf: logf})
	l.copiers = historycheck.StartCopiers(l.history, historycheck.CopiersConfig{Addr: addr, From: transacted,
		To: copies, Group: "copiers", Copiers: 1, Logf: logf})
	c.t.Cleanup(func() {
		_ = l.stopPlain(0) // it still runs only after a failure
		l.writers.Stop()
		// The copiers, too, still run only after a failure. If no broker is left then, one that has sent a batch waits
		// for the response for ever.
		go l.copiers.Stop()
		for _, v := range l.history.Violations() {
			c.t.Error(v)
		}
		c.must(file.Close())
	})

	if p.ephemeral {
		l.createTopics(p, "delete", partitions, probed)
		l.libraries = []*libraryWriter{l.startLibrary("java", "java", "TransactionWriter"),
			l.startLibrary("librdkafka", "python", "transaction_writer")}
	}

	l.opened = time.Now()
	l.committer, l.aborter = l.begin("committer"), l.begin("aborter")
	testcluster.Eventually(c.t, timeout, func() error { return l.copiers.Copied(1) })
	for _, w := range l.libraries {
		w.awaitCommit()
	}
	return l
}

func (l *load) createTopics(p plan, policy string, partitions int32, topics ...string) {
	configs := map[string]*string{"cleanup.policy": &policy}
	for name, value := range p.configs {
		configs[name] = &value
	}
	for _, topic := range topics {
		// Unless it is ephemeral, each sequence has both paths, also within a transaction.
		configs["varve.replication.path"] = new("direct")
		if (topic == transacted || topic == open) == (p.seed%3 == 1) || p.ephemeral {
			configs["varve.replication.path"] = new("bucket")
		}
		_, err := kadm.NewClient(l.client()).CreateTopic(l.t.Context(), partitions, int16(p.replicas), configs, topic)
		l.must(err)
	}
}

// begin returns a producer with an open transaction.
func (l *load) begin(name string) *kgo.Client {
	cl := l.client(kgo.TransactionalID(name), kgo.TransactionTimeout(maxTransactionTimeout),
		kgo.StopProducerOnDataLossDetected())
	l.must(cl.BeginTransaction())
	l.produce(cl, name, 0)
	return cl
}

func (l *load) produce(cl *kgo.Client, name string, seq int64) {
	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	for _, topic := range []string{open, openCompacted} {
		record := &kgo.Record{Topic: topic, Key: fmt.Append(nil, seq), Value: historycheck.Encode(name, seq, 0, nil)}
		if err := cl.ProduceSync(ctx, record).FirstErr(); err != nil {
			l.t.Fatalf("record %d of %s in %s: %v", seq, name, topic, err)
		}
	}
}

// awaitCommits waits until each writer has committed a transaction that began after now.
func (l *load) awaitCommits(within time.Duration) error {
	before := l.writers.Committed()
	return testwait.Retry(within, 100*time.Millisecond, func() error { return l.writers.Since(before, 2) })
}

// check stops the clients, and compares what the topics have with what was acknowledged.
func (l *load) check() {
	l.must(l.awaitCommits(timeout))
	l.writers.Stop()
	l.must(l.stopPlain(timeout))
	for _, w := range l.libraries {
		w.awaitCommit()
		w.stop()
	}

	ctx, cancel := context.WithTimeout(l.t.Context(), timeout)
	defer cancel()
	_, err := historycheck.NewReader(l.history, l.service.Addr(), plain).ReadToEnd(ctx)
	l.must(err)
	l.must(historycheck.AwaitStable(ctx, l.service.Addr(), transacted))
	l.must(l.writers.Check(ctx))
	l.must(l.copiers.Finish(ctx))
	l.must(historycheck.AwaitStable(ctx, l.service.Addr(), copies))
	l.must(l.copiers.Check(ctx))
	for _, w := range l.libraries {
		w.check(ctx)
	}
	if time.Since(l.opened) < maxTransactionTimeout-time.Minute { // with -patient they may time out
		l.checkOpenTransactions(ctx)
	}
	l.logf("checked %d plain records, %v, %d copying transactions", l.history.AckedCount(), l.writers,
		l.copiers.Commits())
}

// checkOpenTransactions continues the transactions that began before the first step, commits one, and
// aborts the other.
func (l *load) checkOpenTransactions(ctx context.Context) {
	l.produce(l.committer, "committer", 1)
	l.produce(l.aborter, "aborter", 1)
	l.refreshBrokers(ctx, l.committer)
	l.refreshBrokers(ctx, l.aborter)

	l.must(l.committer.EndTransaction(ctx, kgo.TryCommit))
	l.must(l.aborter.EndTransaction(ctx, kgo.TryAbort))
	l.must(historycheck.AwaitStable(ctx, l.service.Addr(), open, openCompacted))
	for _, topic := range []string{open, openCompacted} {
		seen, err := historycheck.ReadCommitted(ctx, l.service.Addr(), topic)
		l.must(err)
		var got []string
		for _, r := range seen[0] {
			got = append(got, fmt.Sprint(r.Producer, " ", r.Seq))
		}
		if want := []string{"committer 0", "committer 1"}; !slices.Equal(got, want) {
			l.t.Errorf("%s has the committed records %q, want %q", topic, got, want)
		}
	}
}

// refreshBrokers has cl forget the brokers that have left. franz-go gives EndTransaction up if it asks two of those in
// a row for the coordinator. Producing does not refresh them if the leader is where cl expects it.
func (l *load) refreshBrokers(ctx context.Context, cl *kgo.Client) {
	_, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
	l.must(err)
}
