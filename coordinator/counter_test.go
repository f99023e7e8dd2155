package coordinator_test

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/coordinator"
	"varve/metadata"
)

// quiet is how long after the last addition a counter begins anew.
const quiet = 10 * time.Minute

// A counter is a machine that needs all that a Shell offers, and nothing else: a persisted value, a
// deadline, answers that wait for a write, and work outside of the shard.
type counter struct {
	value   int        // as Postgres has it
	expires time.Time  // when the value begins anew; zero: it has
	writing []addition // answered when the write that is under way has ended
	pending []addition // for the next write

	effects []effect // of the current Step
}

// Step implements coordinator.Machine.
func (c *counter) Step(e event, at coordinator.Moment) []effect {
	c.effects = nil
	e.applyTo(c, at)
	return c.effects
}

// Deadline implements coordinator.Machine.
func (c *counter) Deadline() time.Time { return c.expires }

// Disposable implements coordinator.Machine.
func (c *counter) Disposable() bool { return c.value == 0 && len(c.writing)+len(c.pending) == 0 }

// State implements coordinator.Machine.
func (c *counter) State() string {
	if c.value == 0 {
		return "zero"
	}
	return "counting"
}

// An event is something that happens to a counter.
type event interface {
	applyTo(c *counter, at coordinator.Moment)
}

type (
	// addition asks for the new value, once that is durable.
	addition struct {
		reply *coordinator.Reply[int]
		n     int
	}
	// reading asks how many additions are not durable yet.
	reading struct{ reply *coordinator.Reply[int] }
	// written is the result of the effect write.
	written struct {
		value int
		err   *kerr.Error
	}
	// tick says that the deadline has come.
	tick struct{}
	// mishap is an event that the counter has a bug about.
	mishap struct{}
)

func (e addition) applyTo(c *counter, at coordinator.Moment) {
	if at.Outage {
		c.do(answer{e.reply, 0, kerr.CoordinatorNotAvailable})
		return
	}
	c.pending = append(c.pending, e)
	c.write()
}

func (e reading) applyTo(c *counter, _ coordinator.Moment) {
	c.do(answer{e.reply, len(c.writing) + len(c.pending), nil})
}

func (e written) applyTo(c *counter, at coordinator.Moment) {
	for _, a := range c.writing {
		if e.err != nil {
			c.do(answer{a.reply, 0, e.err})
			continue
		}
		c.value += a.n
		if c.value%100 == 0 {
			c.do(applaud{a.reply, c.value})
		} else {
			c.do(answer{a.reply, c.value, nil})
		}
	}

	c.writing = nil
	c.expires = time.Time{}
	if c.value != 0 {
		c.expires = at.Now.Add(quiet)
	}
	c.write()
}

func (tick) applyTo(c *counter, _ coordinator.Moment) {
	c.expires = time.Time{}
	c.pending = append(c.pending, addition{nil, -c.value})
	c.write()
}

func (mishap) applyTo(*counter, coordinator.Moment) { panic("a mishap") }

// write writes what is pending. One write at a time is under way: if it fails, nothing else has to
// be taken back.
func (c *counter) write() {
	if len(c.writing) > 0 || len(c.pending) == 0 {
		return
	}
	c.writing = c.pending
	c.pending = nil
	next := c.value
	for _, a := range c.writing {
		next += a.n
	}
	c.do(write{next})
}

func (c *counter) do(e effect) { c.effects = append(c.effects, e) }

// An effect is something that a counter wants to have done.
type effect interface {
	carryOut(h *hall, s *coordinator.Shard[event], key string)
}

type (
	// answer answers an addition.
	answer struct {
		reply *coordinator.Reply[int]
		value int
		err   *kerr.Error
	}
	// applaud answers an addition, too, but celebrates first, which takes its time.
	applaud struct {
		reply *coordinator.Reply[int]
		value int
	}
	// write persists the value. The result comes back as written.
	write struct{ value int }
)

func (e answer) carryOut(*hall, *coordinator.Shard[event], string) {
	if e.err != nil {
		e.reply.Fail(e.err)
		return
	}
	e.reply.Answer(e.value)
}

func (e applaud) carryOut(h *hall, s *coordinator.Shard[event], _ string) {
	s.Go(func(ctx context.Context) {
		h.applause(ctx)
		e.reply.Answer(e.value)
	})
}

func (e write) carryOut(h *hall, s *coordinator.Shard[event], key string) {
	if !s.Write(&counterWrite{h, s, key, e.value}) {
		s.Tell(key, written{e.value, kerr.CoordinatorNotAvailable})
	}
}

// A counterWrite is the effect write on its way into Postgres.
type counterWrite struct {
	hall  *hall
	shard *coordinator.Shard[event]
	key   string
	value int
}

// Size implements coordinator.Write.
func (w *counterWrite) Size() int { return w.hall.writeSize }

// Perform implements coordinator.Write. All counters that wait to be written share a transaction.
func (w *counterWrite) Perform(queue *coordinator.Queue) {
	batch := map[string]int{w.key: w.value}
	for {
		next, ok := coordinator.TakeNext(queue, func(*counterWrite) bool { return true })
		if !ok {
			break
		}
		batch[next.key] = next.value
	}

	err := w.hall.shell.Try(func(context.Context) error { return w.hall.drawer.save(w.shard.Epoch, batch) })
	for key, value := range batch {
		w.shard.Tell(key, written{value, err})
	}
}

// A hall coordinates counters.
type hall struct {
	shell     *coordinator.Shell[*counter, event, effect]
	drawer    *drawer
	applause  func(ctx context.Context)
	writeSize int // of each write, in bytes
	panics    atomic.Int32
	shard     atomic.Pointer[coordinator.Shard[event]] // that had an effect last
}

func newHall(t *testing.T, d *drawer) *hall {
	h := &hall{drawer: d, applause: func(context.Context) {}, writeSize: 100}
	h.shell = coordinator.New(coordinator.Config[*counter, event, effect]{
		Self: 1,
		Load: h.load,
		New: func(string, event, coordinator.Moment) (*counter, *kerr.Error) {
			return &counter{}, nil
		},
		CarryOut: func(s *coordinator.Shard[event], key string, e effect) {
			h.shard.Store(s)
			e.carryOut(h, s, key)
		},
		Tick:     tick{},
		Ping:     func(context.Context) error { return d.ping() },
		Panicked: func() { h.panics.Add(1) },
	})
	t.Cleanup(h.shell.Close)
	return h
}

func (h *hall) load(_ context.Context, shard, epoch int32) (func(coordinator.Moment) map[string]*counter, error) {
	values, err := h.drawer.load(shard, epoch)
	return func(at coordinator.Moment) map[string]*counter {
		counters := map[string]*counter{}
		for key, value := range values {
			counters[key] = &counter{value: value, expires: at.Now.Add(quiet)}
		}
		return counters
	}, err
}

// own gives all shards to a broker.
func (h *hall) own(owner metadata.BrokerID, epoch int32) {
	h.drawer.mu.Lock()
	h.drawer.epoch = epoch
	h.drawer.mu.Unlock()
	h.shell.Apply(&metadata.Image{GroupShards: slices.Repeat([]metadata.Shard{{Owner: owner, Epoch: epoch}},
		metadata.GroupShards)})
}

// begin adds to a counter. The reply comes when the new value is durable.
func (h *hall) begin(key string, n int) *coordinator.Reply[int] {
	reply := coordinator.NewReply[int]()
	h.shell.Send(key, addition{reply, n}, reply)
	return reply
}

// add adds to a counter, and returns its new value.
func (h *hall) add(t *testing.T, key string, n int) (int, *kerr.Error) {
	return h.begin(key, n).Wait(t.Context())
}

// stall keeps the shard of a counter from working until the returned function is called.
func (h *hall) stall(t *testing.T, key string) (goOn func()) {
	end := make(chan struct{})
	go coordinator.Read(t.Context(), h.shell, coordinator.ShardOf(key), func(map[string]*counter) bool {
		<-end
		return true
	})
	synctest.Wait()
	return func() { close(end) }
}

// counters returns how many counters there are in all shards.
func (h *hall) counters(t *testing.T) int {
	t.Helper()
	keys, err := coordinator.ReadAll(t.Context(), h.shell, func(counters map[string]*counter) []string {
		return slices.Collect(maps.Keys(counters))
	})
	if err != nil {
		t.Fatal(err)
	}
	return len(keys)
}

// A drawer stands for Postgres.
type drawer struct {
	onSave func() // before each save; may be nil

	mu     sync.Mutex
	values map[string]int
	epoch  int32 // in which all shards are owned
	saves  int
	away   bool
}

// awayError says what internal/store/postgres says when it cannot reach the server.
type awayError struct{}

func (awayError) Error() string     { return "the drawer is locked" }
func (awayError) Unavailable() bool { return true }
func (awayError) Unwrap() error     { return kerr.CoordinatorNotAvailable }

func (d *drawer) setAway(away bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.away = away
}

func (d *drawer) ping() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.away {
		return awayError{}
	}
	return nil
}

func (d *drawer) save(epoch int32, values map[string]int) error {
	if d.onSave != nil {
		d.onSave()
	}
	err := d.ping()
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if epoch != d.epoch {
		return kerr.NotCoordinator
	}
	d.saves++
	maps.Copy(d.values, values)
	maps.DeleteFunc(d.values, func(_ string, value int) bool { return value == 0 })
	return nil
}

func (d *drawer) load(shard, epoch int32) (map[string]int, error) {
	err := d.ping()
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if epoch != d.epoch {
		return nil, kerr.NotCoordinator
	}
	found := maps.Clone(d.values)
	maps.DeleteFunc(found, func(key string, _ int) bool { return coordinator.ShardOf(key) != shard })
	return found, nil
}
