package coordinator

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/metadata"
)

// Config is what a Shell needs from the package that uses it: package group or package txn. A field
// is required unless it is marked as optional. The functions must not block, except for Load and
// Ping.
//
// Each group and each transactional id has a state machine, or machine for short. A machine's key
// is its group id or its transactional id. The keys are spread over shards, and one broker owns
// each shard.
type Config[M Machine[E, F], E, F any] struct {
	Self metadata.BrokerID

	// Load reads the stored state of a shard. It returns a function that builds the shard's
	// machines from that state. A shard's epoch grows each time the shard gets a new owner. Load
	// fails with NOT_COORDINATOR if the given epoch is no longer the shard's. After any other error
	// Load is called again, until it succeeds or another broker gets the shard.
	Load func(ctx context.Context, shard, epoch int32) (restore func(at Moment) map[string]M, err error)

	// New is called when an event comes for a key that has no machine yet. It makes that machine,
	// which then gets the event. If New returns an error, no machine is added, and the request
	// fails with that error.
	New func(key string, event E, at Moment) (M, *kerr.Error)

	// CarryOut performs one effect that the machine of a key has returned. It runs on the shard's
	// goroutine. It must be quick: slow work belongs into Shard.Write or Shard.Go.
	CarryOut func(shard *Shard[E], key string, effect F)

	// Tick tells a machine that its deadline has come.
	Tick E

	// Ping sends Postgres a trivial query, to see whether it is there.
	Ping func(ctx context.Context) error

	// Concerns decides whether the machines are told about a new image, which is a snapshot of the
	// cluster's metadata. It compares newImage with oldImage. oldImage is the image that the
	// machines were last told about, or nil. If Concerns returns true, all machines get the event
	// ImageChanged. Optional: without Concerns, machines never see an image.
	Concerns     func(oldImage, newImage *metadata.Image) bool
	ImageChanged E

	// StateChanged is called when a machine goes from one state to another. For a new machine, the
	// shell passes "" as the old state. For a machine that is gone, it passes "" as the new state.
	// StateChanged must be safe for concurrent use: each shard calls it from its own goroutine.
	// Optional.
	StateChanged func(from, to string)

	// PostgresTime returns the time by Postgres' clock, as far as it is known. Its second result is
	// false while Postgres' clock or this broker's clock may be wrong. PostgresTime is optional:
	// without it this broker's clock counts as right.
	PostgresTime func() (now time.Time, sure bool)

	// Replaced returns true if this broker is cut off from Postgres, and other brokers have taken
	// over its shards. The broker cannot learn that from its image, because it gets no new image
	// while it is cut off. Optional.
	Replaced func() bool

	// Panicked is called for each panic that the shell survives, so that a metric can count them.
	// Optional.
	Panicked func()

	WriteTimeout time.Duration // bounds each call of Shell.Try. Optional: 5 s
	Logger       *slog.Logger  // optional
}

// A Shell runs the machines of package group or of package txn, on the shards that this broker
// owns. The newest image says which shards these are. A Shell's methods are safe for concurrent
// use.
type Shell[M Machine[E, F], E, F any] struct {
	cfg   Config[M, E, F]
	log   *slog.Logger
	clock Clock

	loops      [metadata.GroupShards]*loop[M, E, F]
	owners     [metadata.GroupShards]atomic.Pointer[metadata.Shard] // each shard's owner, by the newest image
	concerning atomic.Pointer[metadata.Image]                       // see Image

	ctx    context.Context // the context of all work; Close cancels it
	cancel context.CancelFunc
	work   sync.WaitGroup
	queued atomic.Int64  // bytes of all writes that wait for Postgres
	doubts chan struct{} // a signal here makes the shell ping Postgres
}

// New starts a Shell, which owns no shard until Apply is called. The caller must call Close.
func New[M Machine[E, F], E, F any](cfg Config[M, E, F]) *Shell[M, E, F] {
	cfg.WriteTimeout = cmp.Or(cfg.WriteTimeout, 5*time.Second)
	s := &Shell[M, E, F]{cfg: cfg, log: cfg.Logger, clock: Clock{postgres: cfg.PostgresTime},
		doubts: make(chan struct{}, 1)}
	if s.log == nil {
		s.log = slog.New(slog.DiscardHandler)
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())

	for i := range s.loops {
		s.loops[i] = newLoop(s, int32(i))
		s.work.Go(s.loops[i].run)
	}
	s.work.Go(s.watch)
	return s
}

// Close answers all requests with COORDINATOR_NOT_AVAILABLE, and returns when all goroutines have
// ended. Close also cancels any call to Postgres that was made through the method Shell.Try.
//
// Work that CarryOut has started may also call Postgres without Try, with a context of its own.
// Close blocks until such a call returns. So cancel that context before you call Close.
func (s *Shell[M, E, F]) Close() {
	s.cancel()
	s.work.Wait()
}

// Clock returns the clock from which the shell reads the time that it passes to the machines.
func (s *Shell[M, E, F]) Clock() *Clock { return &s.clock }

// Image returns the last image for which Config.Concerns returned true. Each machine gets that
// image in Moment.Image when it handles its next event. Until there is such an image, Image returns
// nil.
func (s *Shell[M, E, F]) Image() *metadata.Image { return s.concerning.Load() }

// Apply follows the metadata: it takes over the shards that the image gives to this broker, and
// gives up those that now belong to other brokers. It does not block. The broker calls it with each
// new image of the metadata.
func (s *Shell[M, E, F]) Apply(image *metadata.Image) {
	concerns := s.cfg.Concerns != nil && s.cfg.Concerns(s.concerning.Load(), image)
	if concerns {
		s.concerning.Store(image)
	}

	// The epoch of a shard grows with each move.
	for i := range min(len(image.GroupShards), len(s.loops)) {
		now := image.GroupShards[i]
		known := s.owners[i].Load()
		moved := known == nil || known.Epoch < now.Epoch
		if moved {
			s.owners[i].Store(&now)
		}
		if moved || concerns {
			s.loops[i].wake()
		}
	}
}

// Send gives an event to the machine of a key. It waits while the shard has too much to do. Events
// that one goroutine sends for one key arrive in their order.
//
// The event carries a Reply for the machine's answer. The argument reply must be that same Reply,
// so that the shell can fail it
//   - with NOT_COORDINATOR if another broker has the shard, or gets it before the machine has
//     answered;
//   - with COORDINATOR_LOAD_IN_PROGRESS while the shard is being loaded;
//   - with COORDINATOR_NOT_AVAILABLE if the shell ends or something panics.
func (s *Shell[M, E, F]) Send(key string, event E, reply AnyReply) {
	s.loops[ShardOf(key)].send(s.ctx, message[E]{key: key, event: event, reply: reply})
}

// Read passes all machines of a shard, by key, to the function read, and returns that function's
// result. The shard first handles all events that Send has queued earlier. The function runs on the
// shard's goroutine: it must be short, change nothing, and keep none of the machines. The errors
// are those of Send.
func Read[T any, M Machine[E, F], E, F any](ctx context.Context, s *Shell[M, E, F], shard int32,
	read func(machines map[string]M) T) (T, *kerr.Error) {
	l := s.loops[shard]
	reply := NewReply[T]()
	l.send(ctx, message[E]{reply: reply, read: func() { reply.Answer(read(l.machines)) }})
	return reply.Wait(ctx)
}

// ReadAll is Read for each shard that this broker owns. It returns all results together. While one
// of the shards is being loaded it fails with COORDINATOR_LOAD_IN_PROGRESS, as the result would not
// be complete.
func ReadAll[T any, M Machine[E, F], E, F any](ctx context.Context, s *Shell[M, E, F],
	read func(machines map[string]M) []T) ([]T, *kerr.Error) {
	var all []T
	for shard := range s.loops {
		some, err := Read(ctx, s, int32(shard), read)

		// NOT_COORDINATOR means that another broker has the shard, so it is skipped. A client that
		// lists groups or transactions asks every broker, and merges the answers.
		if err != nil && err != kerr.NotCoordinator {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}
