package txn

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/internal/replication/txnrow"
	"varve/metadata"
)

// Config of a Coordinator. What is not marked as optional is required.
type Config struct {
	Self  metadata.BrokerID
	Store Store
	Peers Peers
	// SlowPeers are asked what may take long, and must not hold up anything else: probes, and
	// markers that were sent before. Optional: Peers.
	SlowPeers Peers
	// BucketPeers get the markers that wait for the bucket. Optional: Peers.
	BucketPeers Peers
	Image       func() *metadata.Image // never nil

	MaxTimeout   time.Duration // transaction.max.timeout.ms; optional: 15 min
	Expiry       time.Duration // transactional.id.expiration.ms; optional: a week
	WriteTimeout time.Duration // after which clients hear that Postgres is away; optional: 5 s

	// Now is Postgres' time, as far as it is known: see coordinator.Config.PostgresTime. Optional.
	Now        func() (now time.Time, sure bool)
	Replaced   func() bool           // see coordinator.Config.Replaced; optional
	Logger     *slog.Logger          // optional
	Registerer prometheus.Registerer // optional
}

// A Coordinator decides the transactions of those transactional ids whose shards the image gives to
// this broker. Its methods may block until the answer is known or ctx ends, and are safe for
// concurrent use. They fail with NOT_COORDINATOR if another broker owns the id.
type Coordinator struct {
	cfg        Config
	settling   completeStore // cfg.Store; nil: see asComplete
	shell      *coordinator.Shell[*transaction, event, effect]
	flusher    flusher
	postman    *postman
	describer  describer
	replicator replicator
	probes     chan struct{} // has an element for each probe under way

	ctx    context.Context // of all work; ends with Close
	cancel context.CancelFunc
	work   sync.WaitGroup
}

// New starts a Coordinator that owns nothing until Apply. Close it.
func New(cfg Config) *Coordinator {
	cfg.MaxTimeout = cmp.Or(cfg.MaxTimeout, 15*time.Minute)
	cfg.Expiry = cmp.Or(cfg.Expiry, 7*24*time.Hour)
	cfg.WriteTimeout = cmp.Or(cfg.WriteTimeout, 5*time.Second)
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.SlowPeers == nil {
		cfg.SlowPeers = cfg.Peers
	}
	if cfg.BucketPeers == nil {
		cfg.BucketPeers = cfg.Peers
	}

	c := &Coordinator{cfg: cfg, settling: asComplete(cfg.Store), probes: make(chan struct{}, maxProbes)}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.flusher.c = c
	c.postman = newPostman(c)

	metrics := newMetrics(cfg.Registerer)
	c.shell = coordinator.New(coordinator.Config[*transaction, event, effect]{
		Self:         cfg.Self,
		Load:         c.load,
		New:          c.newMachine,
		CarryOut:     func(s *coordinator.Shard[event], id string, e effect) { e.carryOut(c, s, id) },
		Tick:         tick{},
		Ping:         c.ping,
		StateChanged: metrics.moved,
		PostgresTime: cfg.Now,
		Replaced:     cfg.Replaced,
		Panicked:     metrics.panics.Inc,
		WriteTimeout: cfg.WriteTimeout,
		Logger:       cfg.Logger,
	})
	return c
}

// Close ends all work, and answers the waiting requests with COORDINATOR_NOT_AVAILABLE.
func (c *Coordinator) Close() {
	c.cancel()
	c.postman.close() // else it could start work while work.Wait runs
	c.shell.Close()
	c.work.Wait()
}

// Apply follows the metadata. It does not block. The publisher calls it with each new image.
func (c *Coordinator) Apply(image *metadata.Image) {
	c.shell.Apply(image)
	c.postman.imageChanged()
}

// load reads the transactional ids of a shard.
func (c *Coordinator) load(ctx context.Context, shard, epoch int32) (func(coordinator.Moment) map[string]*transaction,
	error) {
	rows, err := c.cfg.Store.LoadTransactions(ctx, shard, epoch)
	if err != nil {
		return nil, err
	}

	return func(at coordinator.Moment) map[string]*transaction {
		machines := make(map[string]*transaction, len(rows))
		for _, row := range rows {
			if !row.StartedAt.IsZero() {
				row.StartedAt = c.shell.Clock().FromPostgres(row.StartedAt)
			}
			machines[row.ID] = restore(row, c.shell.Clock().FromPostgres(row.ChangedAt), c.cfg.Expiry, at)
		}
		return machines
	}, nil
}

// newMachine makes the machine of an id that nobody has used. Only InitProducerId begins one.
func (c *Coordinator) newMachine(id string, e event, at coordinator.Moment) (*transaction, *kerr.Error) {
	if _, ok := e.(initialize); !ok {
		return nil, kerr.InvalidProducerIDMapping
	}
	return newTransaction(id, coordinator.ShardOf(id), c.cfg.Expiry, at), nil
}

// ping asks Postgres anything.
func (c *Coordinator) ping(ctx context.Context) error {
	_, err := c.cfg.Store.SaveTransactions(ctx, nil)
	return err
}

// An Initialization asks for a transactional id.
type Initialization struct {
	ID      string
	Timeout time.Duration // how long a transaction may last
	// Known is the producer that the client has been so far. Its ID is -1 if it was none.
	Known metadata.Producer
	// FreshID returns a producer id that nobody has.
	FreshID func(ctx context.Context) (int64, error)
}

// Initialize makes the client the only producer with the transactional id (InitProducerId). Its
// predecessor is fenced, and its transaction aborted. Initialize returns when all partitions have
// their markers, or fails with CONCURRENT_TRANSACTIONS if one of them takes too long.
func (c *Coordinator) Initialize(ctx context.Context, i Initialization) (metadata.Producer, *kerr.Error) {
	if i.Timeout <= 0 || i.Timeout > c.cfg.MaxTimeout {
		return noProducer, kerr.InvalidTransactionTimeout
	}

	// A machine does no I/O, so each request brings a new producer id along, in case it is
	// needed.
	fresh, err := i.FreshID(ctx)
	if err != nil {
		return noProducer, kerr.CoordinatorLoadInProgress // clients ask again
	}

	reply := coordinator.NewReply[metadata.Producer]()
	c.shell.Send(i.ID, initialize{reply: reply, timeout: i.Timeout, known: i.Known, freshID: fresh,
		firstID: txnrow.FirstProducerID(c.cfg.Image())}, reply)
	return producerOr(reply.Wait(ctx))
}

// producerOr returns p, or noProducer beside an error.
func producerOr(p metadata.Producer, err *kerr.Error) (metadata.Producer, *kerr.Error) {
	if err != nil {
		return noProducer, err
	}
	return p, nil
}

// Declare adds what the client names to its transaction, before the client writes there: partitions
// (AddPartitionsToTxn up to version 3), or the offsets of a group (AddOffsetsToTxn).
func (c *Coordinator) Declare(ctx context.Context, id string, p metadata.Producer, parts Parts) *kerr.Error {
	return c.add(ctx, id, p, parts, declared)
}

// Verify returns nil if the client has declared all parts. The leader of a partition asks before it
// takes the first batch of the transaction, the coordinator of a group before it takes offsets.
func (c *Coordinator) Verify(ctx context.Context, id string, p metadata.Producer, parts Parts) *kerr.Error {
	return c.add(ctx, id, p, parts, verified)
}

// Imply is asked in place of Verify if the client names no parts itself (KIP-890). It adds the
// parts to the transaction.
func (c *Coordinator) Imply(ctx context.Context, id string, p metadata.Producer, parts Parts) *kerr.Error {
	return c.add(ctx, id, p, parts, implied)
}

func (c *Coordinator) add(ctx context.Context, id string, p metadata.Producer, parts Parts, scope scope) *kerr.Error {
	reply := coordinator.NewReply[struct{}]()
	c.shell.Send(id, add{reply: reply, producer: p, partitions: parts.Partitions, offsets: parts.Offsets, scope: scope},
		reply)
	_, err := reply.Wait(ctx)
	return err
}

// An Ending asks for the decision about a transaction.
type Ending struct {
	ID       string
	Producer metadata.Producer
	Commit   bool
	Renews   bool // the client takes a new epoch for its next transaction (EndTxn from version 5 on)
	// FreshID returns a producer id that nobody has. It is asked when epochs have run out.
	FreshID func(ctx context.Context) (int64, error)
}

// End decides a transaction (EndTxn), and returns the producer that the client is from now on. When
// it returns without an error nothing undoes the decision.
func (c *Coordinator) End(ctx context.Context, e Ending) (metadata.Producer, *kerr.Error) {
	// A producer gets a new id when its epochs have run out. The machine cannot ask for one
	// itself.
	fresh := int64(-1)
	if e.Renews && e.Producer.Epoch >= lastEpoch {
		id, err := e.FreshID(ctx)
		if err != nil {
			return noProducer, kerr.CoordinatorLoadInProgress
		}
		fresh = id
	}

	reply := coordinator.NewReply[metadata.Producer]()
	c.shell.Send(e.ID, finish{reply: reply, producer: e.Producer, commit: e.Commit, renews: e.Renews, freshID: fresh,
		image: c.cfg.Image()}, reply)
	return producerOr(reply.Wait(ctx))
}

func (e answer[T]) carryOut(*Coordinator, *coordinator.Shard[event], string) {
	if e.err != nil {
		e.to.Fail(e.err)
		return
	}
	e.to.Answer(e.value)
}
