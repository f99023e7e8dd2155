package testfault

import (
	"context"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/tiering"
)

// A Kind says what happens at one write of an operation.
type Kind string

// The kinds of faults.
const (
	// KilledBefore loses the write, and the process does nothing more.
	KilledBefore Kind = "killed before"
	// KilledAfter lets the write take effect. The process gets no answer, and does nothing more.
	KilledAfter Kind = "killed after"
	// Refused loses the write. The process gets an error, and goes on.
	Refused Kind = "refused"
	// Unanswered lets the write take effect. The process gets an error, and goes on.
	Unanswered Kind = "unanswered"
	// PostgresGone takes Postgres away just before the write. The process goes on with the bucket.
	PostgresGone Kind = "Postgres gone before"
	// Stalled has the write wait while the test does something else. In Postgres a transaction
	// waits before it begins, so that it holds no locks.
	Stalled Kind = "stalled at"
)

// Kills are the kinds that end the process, and Failures all kinds that it notices or dies of.
var (
	Kills    = []Kind{KilledBefore, KilledAfter}
	Failures = []Kind{KilledBefore, KilledAfter, Refused, Unanswered, PostgresGone}
)

// sampledFaults is about how many faults Each tries below the level all.
const sampledFaults = 12

// Each tells story once without a fault, and counts the writes of its Process. Then it tells it
// again in a subtest for each of kinds at each of these writes. All runs have to begin with the
// same state. Below the level all it tries an even sample, which the seed shifts.
func Each(t *testing.T, kinds []Kind, story func(t *testing.T, p *Process)) {
	t.Helper()
	calm := New("", 0)
	story(t, calm)
	if calm.mu.writes == 0 {
		t.Fatal("the operation has written nothing")
	}

	seed := testenv.Seed(t)
	for i, kind := range kinds {
		writes := calm.mu.writes
		if kind == Stalled {
			writes = calm.mu.stalls
		}

		// Each kind begins at another write, so that together they reach as many as they can.
		stride := testenv.Size(1+(len(kinds)*writes-1)/sampledFaults, 1)
		first := 1 + int((seed+uint64(i))%uint64(stride))
		for n := first; n <= writes; n += stride {
			t.Run(fmt.Sprintf("%s write %d of %d", kind, n, writes), func(t *testing.T) { story(t, New(kind, n)) })
		}
	}
}

// A Process is one run of an operation, in which one write meets a fault. The operation has to use
// the bucket that Bucket returns, and the database at what URL returns.
type Process struct {
	kind    Kind
	at      int           // number of the write that meets the fault
	stalled chan struct{} // closed when that write waits
	goOn    chan struct{} // closed when it may go on
	links   links

	mu struct {
		sync.Mutex
		writes int  // so far: to the bucket, and commits
		stalls int  // so far: to the bucket, and beginnings of transactions
		dead   bool // nothing reaches the bucket
		cancel context.CancelFunc
	}
}

// New returns a Process whose n-th write meets a fault. With n = 0 none does.
func New(kind Kind, n int) *Process {
	return &Process{kind: kind, at: n, stalled: make(chan struct{}), goOn: make(chan struct{})}
}

// Calm reports whether the process meets no fault.
func (p *Process) Calm() bool { return p.at == 0 }

// runTime ends an operation that hangs.
const runTime = time.Minute

// Run runs the operation, once, and returns its error. If a write is Stalled, Run calls meanwhile,
// and then lets the write go on. When Run returns, Postgres has done all that it was sent.
func (p *Process) Run(t *testing.T, operation func(ctx context.Context) error, meanwhile func()) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), runTime)
	defer cancel()
	p.mu.Lock()
	p.mu.cancel = cancel
	p.mu.Unlock()
	defer p.links.end()

	// The write goes on also if meanwhile ends the test.
	goOn := sync.OnceFunc(func() { close(p.goOn) })
	defer goOn()

	ended := make(chan error, 1)
	go func() { ended <- operation(ctx) }()
	select {
	case err := <-ended:
		return err
	case <-p.stalled:
	}
	meanwhile()
	goOn()
	return <-ended
}

// A fate is what becomes of one write.
type fate struct{ done, answered bool }

// write counts a write, does what the fault does to the process, and returns the fate of the write.
// commit is true for one to Postgres.
func (p *Process) write(commit bool) fate {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.dead {
		return fate{}
	}
	p.mu.writes++
	if p.mu.writes != p.at || p.kind == Stalled {
		return fate{done: true, answered: true}
	}

	switch p.kind {
	case KilledBefore, KilledAfter:
		p.mu.dead = true
		p.links.cut()
		p.mu.cancel()
	case PostgresGone:
		p.links.cut()
		return fate{done: !commit, answered: !commit}
	}
	return fate{done: p.kind == KilledAfter || p.kind == Unanswered}
}

// stall counts a place at which the process may be Stalled. It waits at the chosen one, and at all
// later ones: the process may lose patience and try again.
func (p *Process) stall() {
	p.mu.Lock()
	p.mu.stalls++
	n := p.mu.stalls
	p.mu.Unlock()

	if p.kind != Stalled || n < p.at {
		return
	}
	if n == p.at {
		close(p.stalled)
	}
	<-p.goOn
}

// errFault is what a process gets from the bucket in place of an answer.
var errFault = &tiering.ObjectError{Op: "fault of the test", Err: tiering.ErrUnavailable}

// Bucket returns b as the process sees it.
func (p *Process) Bucket(b tiering.Bucket) tiering.Bucket { return faultyBucket{b, p} }

// A faultyBucket passes writes through a Process. Reads need not: they change nothing, and a killed
// process has a context that has ended.
type faultyBucket struct {
	tiering.Bucket
	p *Process
}

func (b faultyBucket) write(do func() error) error {
	b.p.stall()
	fate := b.p.write(false)
	if fate.done {
		if err := do(); err != nil {
			return err
		}
	}
	if !fate.answered {
		return errFault
	}
	return nil
}

// Put is one write. It does not end with the process: the store has received all of the request.
func (b faultyBucket) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	return b.write(func() error { return b.Bucket.Put(context.WithoutCancel(ctx), key, body, o) })
}

// Delete is one write for each key, for a store may have deleted some keys when the request fails.
func (b faultyBucket) Delete(ctx context.Context, keys []string) error {
	for _, key := range keys {
		err := b.write(func() error { return b.Bucket.Delete(context.WithoutCancel(ctx), []string{key}) })
		if err != nil {
			return err
		}
	}
	return nil
}
