package historycheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"golang.org/x/time/rate"
)

// transactionPatience is how long a producer tries to bring one transaction to its end before it
// is replaced.
const transactionPatience = 30 * time.Second

// WritersConfig describes transactional producers.
type WritersConfig struct {
	Addr       string // of any brokers of the cluster: host:port, comma-separated
	Topic      string
	Partitions int32 // each transaction writes to all of them
	Writers    int
	PerSecond  int // transactions of all writers together
	Seed       uint64
	// OpenFor is how long a transaction stays open after its records were acknowledged.
	OpenFor time.Duration
	// Logf is told what went wrong with a transaction.
	Logf func(format string, args ...any)
}

// Writers are transactional producers that go on through any fault, and know what has become of
// each transaction. Every fourth one is aborted. Every other producer has one epoch for all
// transactions, as clients had before KIP-890.
type Writers struct {
	history *History
	cfg     WritersConfig
	account *account
	cancel  context.CancelFunc
	running sync.WaitGroup
	mu      struct {
		sync.Mutex
		fatal []error
	}
}

// StartWriters starts the producers. They run until Stop.
func StartWriters(h *History, cfg WritersConfig) *Writers {
	w := &Writers{history: h, cfg: cfg, account: newAccount()}
	w.Start()
	return w
}

// Start starts the producers anew after Stop, with the same transactional ids. Check judges the
// transactions of all their lives.
func (w *Writers) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	for i := range w.cfg.Writers {
		w.running.Go(func() { w.run(ctx, i) })
	}
}

// Doubt excuses what an unclean election may have lost: Check accepts any part of these
// transactions, once and in order. Call it after Stop. safe is a result of Committed from when all
// replicas were in sync. The last transaction that it counts is doubted, too, because a producer
// hears of its commit before the markers are written.
func (w *Writers) Doubt(safe map[string]int) { w.account.doubt(safe) }

// Committed returns how many transactions each producer was told to be committed.
func (w *Writers) Committed() map[string]int { return w.account.committedOf() }

// Since returns nil if each producer has committed n transactions more than before, which is an
// earlier result of Committed.
func (w *Writers) Since(before map[string]int, n int) error {
	now := w.Committed()
	for i := range w.cfg.Writers {
		name := writerName(i)
		if now[name] < before[name]+n {
			return fmt.Errorf("%s has committed %d transactions of %d", name, now[name]-before[name], n)
		}
	}
	return nil
}

// FirstID returns the transactional id of the first producer.
func (w *Writers) FirstID() string { return writerName(0) }

// Fatal returns the errors so far by which a broker told a producer not to try again. Such a
// producer was replaced, so nothing else shows them.
func (w *Writers) Fatal() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return errors.Join(w.mu.fatal...)
}

// noteFailure logs why a transaction has failed, and keeps the error if it is fatal.
func (w *Writers) noteFailure(err error) {
	w.cfg.Logf("%v", err)
	if refusal, ok := errors.AsType[*kerr.Error](err); ok && !refusal.Retriable {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.fatal = append(w.mu.fatal, err)
	}
}

// Stop ends the producers, each when its transaction has ended.
func (w *Writers) Stop() {
	w.cancel()
	w.running.Wait()
}

// Check reads everything that is committed, and holds it against what the producers know. Call it
// after Stop.
func (w *Writers) Check(ctx context.Context) error {
	seen, err := ReadCommitted(ctx, w.cfg.Addr, w.cfg.Topic)
	if err != nil {
		return err
	}
	w.account.judge(w.history, seen, w.cfg.Partitions)
	return nil
}

// String says how many transactions ended in which way.
func (w *Writers) String() string { return w.account.String() }

// run makes one transaction after the other. A producer that cannot go on is replaced by one with
// the same transactional id, as an application that starts again.
func (w *Writers) run(ctx context.Context, i int) {
	name := writerName(i)
	random := rand.New(rand.NewPCG(w.cfg.Seed, uint64(i)))
	limit := rate.NewLimiter(rate.Limit(w.cfg.PerSecond)/rate.Limit(w.cfg.Writers), 1)

	var producer *kgo.Client
	for number := w.account.next(name); limit.Wait(ctx) == nil; number++ {
		if producer == nil {
			producer = w.open(name, i%2 == 1)
		}

		f, err := w.transact(producer, name, number, random)
		w.account.enter(name, f)
		if err != nil {
			w.noteFailure(fmt.Errorf("transaction %d of %s: %w", number, name, err))
			producer.Close()
			producer = nil
		}
	}

	// The last transaction of a producer that failed ends when its successor begins.
	if producer == nil {
		producer = w.open(name, i%2 == 1)
		w.takeOver(producer, name)
	}
	producer.Close()
}

func writerName(i int) string { return fmt.Sprintf("writer%d", i) }

// open returns a producer. One that is old has one epoch for all its transactions.
func (w *Writers) open(name string, old bool) *kgo.Client {
	options := []kgo.Opt{kgo.TransactionalID(name), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.DefaultProduceTopic(w.cfg.Topic), kgo.RequestTimeoutOverhead(coordinatorPatience)}
	// A client of Kafka 3.7 has one epoch for all its transactions.
	if old {
		options = append(options, kgo.MaxVersions(kversion.V3_7_0()))
	}

	cl, err := newFollower(w.cfg.Addr, options...)
	if err != nil {
		panic(err) // the options are at fault
	}
	return cl
}

// takeOver fences the former producer, and so ends its transaction.
func (w *Writers) takeOver(producer *kgo.Client, name string) {
	ctx, cancel := context.WithTimeout(context.Background(), transactionPatience)
	defer cancel()
	if _, _, err := producer.ProducerID(ctx); err != nil {
		w.history.Violation("%s cannot take over its transactional id within %v: %v", name, transactionPatience, err)
	}
}

// transact makes one transaction. With an error the producer has to be replaced.
func (w *Writers) transact(producer *kgo.Client, name string, number int, random *rand.Rand) (fate, error) {
	ctx, cancel := context.WithTimeout(context.Background(), transactionPatience)
	defer cancel()

	if err := producer.BeginTransaction(); err != nil {
		return aborted, fmt.Errorf("begin: %w", err)
	}

	var records []*kgo.Record
	for i := range recordsEach {
		for p := range w.cfg.Partitions {
			value := Encode(name, int64(number*recordsEach+i), 100, random)
			records = append(records, &kgo.Record{Partition: p, Value: value})
		}
	}

	// Nobody asks for a commit after a refused record. So readers must see nothing.
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return aborted, fmt.Errorf("produce: %w", err)
	}

	time.Sleep(w.cfg.OpenFor)
	commit := number%4 != 3
	err := producer.EndTransaction(ctx, kgo.TransactionEndTry(commit))
	// The coordinator may have committed although its answer did not arrive.
	switch {
	case !commit:
		return aborted, err
	case err != nil:
		return unknown, fmt.Errorf("commit: %w", err)
	}
	return committed, nil
}
