package tail

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/base/jobs"
	"varve/internal/base/memory"
	"varve/internal/bucket/fence"
	"varve/internal/bucket/objstore"
	"varve/metadata"
)

const (
	// minHedge is how long a PUT takes at least before it is sent again.
	minHedge = 600 * time.Millisecond
	// maxRequests is how many PUTs of one object run at a time.
	maxRequests = 3
	// The pause after a failed PUT doubles between these.
	minRetry, maxRetry = 25 * time.Millisecond, 2 * time.Second
	// putTimeout bounds one request: 8 MiB at 140 KB/s.
	putTimeout = time.Minute
	// LateGrace is for how long the store may complete a PUT to which it has not responded.
	LateGrace = 15 * time.Minute
)

// A Writer stores the tail objects of one broker, and knows which ones may still arrive in the
// bucket. It is safe for concurrent use.
type Writer struct {
	Memory *memory.Pool // for the bytes of objects, read or written
	Fences *fence.Chain // read after each urgent PUT; nil: there are none. Set it before the first one

	bucket    objstore.Bucket
	ownership *objstore.Ownership
	requests  context.Context // outlasts the callers of Put: only a response says that a PUT is over
	cancel    context.CancelFunc
	running   sync.WaitGroup

	mu struct {
		sync.Mutex
		begun   int64
		open    map[int64]int // by Write.number: its owner and its requests
		late    map[Key]Late
		revised map[Stream]bool
		latency time.Duration // moving average of successful PUTs
		failure error
	}
}

// Late is a PUT that has got no response.
type Late struct {
	Until  time.Time
	Topics []metadata.TopicID // nil: unknown
}

// NewWriter returns a Writer. pool may be nil.
func NewWriter(b objstore.Bucket, ownership *objstore.Ownership, pool *memory.Pool) *Writer {
	w := &Writer{Memory: pool, bucket: b, ownership: ownership}
	w.requests, w.cancel = context.WithCancel(context.Background())
	w.mu.open, w.mu.late, w.mu.revised = map[int64]int{}, map[Key]Late{}, map[Stream]bool{}
	return w
}

// Close waits for the requests under way until ctx ends, and cancels the rest.
func (w *Writer) Close(ctx context.Context) {
	defer context.AfterFunc(ctx, w.cancel)()
	w.running.Wait()
}

// A Write is one object, from before its records are read until its last request has ended.
type Write struct {
	w      *Writer
	number int64
	bytes  int64
	pool   *memory.Pool
	urgent bool
	buffer *[]byte // nil before Buffer
	body   *Body   // nil before Put

	// Readable is notified when the store has the object, before the bucket's owner is checked.
	Readable jobs.Signal
}

// Begin waits for the memory to read about size bytes and encode them. The caller has to call End.
func (w *Writer) Begin(ctx context.Context, size int64) (*Write, error) {
	return w.begin(ctx, size, w.Memory, false)
}

// BeginUrgent is Begin for an object that producers wait for. It has other memory, is sent again sooner, and
// Fences are read behind it.
func (w *Writer) BeginUrgent(ctx context.Context, size int64, pool *memory.Pool) (*Write, error) {
	return w.begin(ctx, size, pool, true)
}

func (w *Writer) begin(ctx context.Context, size int64, pool *memory.Pool, urgent bool) (*Write, error) {
	if err := pool.Acquire(ctx, 2*size); err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.begun++
	w.mu.open[w.mu.begun] = 1
	return &Write{w: w, number: w.mu.begun, bytes: 2 * size, pool: pool, urgent: urgent,
		Readable: jobs.NewSignal()}, nil
}

// Buffer returns an empty buffer with room for size bytes of batches. It is the caller's until End, and is used again
// only when the last request has ended, too. It may be called once, before Put.
func (wr *Write) Buffer(size int64) []byte {
	wr.buffer = getBuffer(size)
	return *wr.buffer
}

// End gives the memory back as soon as no request needs it.
func (wr *Write) End() {
	if !wr.leave() {
		return
	}

	if wr.body != nil {
		wr.body.release()
	}
	if wr.buffer != nil {
		putBuffer(wr.buffer)
	}
	wr.pool.Release(wr.bytes)
}

// leave counts out the owner or a request, and reports whether that was the last one.
func (wr *Write) leave() (last bool) {
	w := wr.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.open[wr.number]--
	if w.mu.open[wr.number] > 0 {
		return false
	}
	delete(w.mu.open, wr.number)
	return true
}

// Put stores body, the encoding of o. It repeats failed and slow requests until ctx ends. When it
// returns nil, any later restore finds the object. It may be called once.
func (wr *Write) Put(ctx context.Context, key Key, o *Object, body *Body) error {
	// Batches may have outgrown the buffer, or left a part of it empty.
	held := body.Size()
	if wr.buffer != nil {
		held = max(held, int64(cap(*wr.buffer)))
	}
	wr.pool.Charge(held)
	wr.pool.Release(wr.bytes)
	wr.bytes = held
	wr.body = body

	results := make(chan error, maxRequests)
	next := time.NewTimer(0)
	defer next.Stop()
	var failure error
	for running, pause := 0, minRetry; ; {
		select {
		case <-next.C:
			if running < maxRequests {
				running++
				next.Reset(wr.send(key, o, results) * time.Duration(running))
			}
		case failure = <-results:
			if failure == nil {
				return nil
			}
			running--
			next.Reset(pause)
			pause = min(2*pause, maxRetry)
		case <-ctx.Done():
			return errors.Join(failure, ctx.Err())
		}
	}
}

// send begins a request, and returns after how long it counts as slow.
func (wr *Write) send(key Key, o *Object, result chan<- error) time.Duration {
	w := wr.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.open[wr.number]++
	w.running.Go(func() {
		began := time.Now()
		err := wr.put(key, o)
		w.mu.Lock()
		if w.mu.failure = err; err == nil {
			// It rises slowly and falls fast: requests that hung must not delay the hedging of later ones.
			took := min(time.Since(began), minHedge+2*w.mu.latency)
			w.mu.latency = min(w.mu.latency+(took-w.mu.latency)/4, 2*took)
		}
		w.mu.Unlock()
		wr.End()
		result <- err
	})
	if wr.urgent {
		return max(minHedge/2, 2*w.mu.latency)
	}
	return max(minHedge, 2*w.mu.latency)
}

func (wr *Write) put(key Key, o *Object) error {
	w := wr.w
	ctx, cancel := context.WithTimeout(w.requests, putTimeout)
	defer cancel()
	if w.ownership.Unproven() {
		if err := w.prove(ctx); err != nil {
			return err
		}
	}

	err := w.bucket.Put(ctx, key.String(), wr.body,
		objstore.PutOptions{Size: wr.body.Size(), CRC32C: wr.body.checksum()})
	if err == nil {
		wr.Readable.Notify()
		return wr.confirm(ctx)
	}
	if mayArrive(err) && len(o.Topics) > 0 {
		late := Late{Until: time.Now().Add(LateGrace)}
		for _, t := range o.Topics {
			late.Topics = append(late.Topics, t.ID)
		}
		w.NoteLate(key, late)
	}
	return err
}

// confirm follows a PUT. A restore and a takeover both write their fence before they list the bucket. So either they
// find the object, or this finds them.
func (wr *Write) confirm(ctx context.Context) error {
	var fences errgroup.Group
	if wr.urgent && wr.w.Fences != nil {
		fences.Go(func() error { return wr.w.Fences.Read(ctx) })
	}
	return cmp.Or(wr.w.prove(ctx), fences.Wait())
}

// prove checks the bucket's owner by a request of its own: a shared one that hangs would hold up the
// hedged PUT, too.
func (w *Writer) prove(ctx context.Context) error {
	err := w.ownership.Prove(ctx)
	if _, evicted := errors.AsType[*objstore.OwnerError](err); evicted {
		w.ownership.Confirm(ctx) // notes it
	}
	return err
}

// mayArrive reports whether the store may still complete a PUT that has failed with err.
func mayArrive(err error) bool {
	const badGateway, gatewayTimeout = 502, 504
	if refusal, ok := errors.AsType[*objstore.Refusal](err); ok {
		return refusal.Status == badGateway || refusal.Status == gatewayTimeout
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		return call.Syscall != "connect"
	}
	_, ofFile := errors.AsType[*os.PathError](err)
	return !ofFile && !errors.Is(err, objstore.ErrNoCredentials)
}

// Failure returns the error of the request that has ended last.
func (w *Writer) Failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.failure
}

// Begun returns a mark for the Writes so far.
func (w *Writer) Begun() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.begun
}

// HaveEnded reports whether all Writes up to a mark of Begun have ended.
func (w *Writer) HaveEnded(mark int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.mu.open) == 0 || slices.Min(slices.Collect(maps.Keys(w.mu.open))) > mark
}

// NoteLate remembers a PUT that may still arrive. The zero Key stands for those of an earlier process.
func (w *Writer) NoteLate(key Key, late Late) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.late[key] = late
}

// Late returns the PUTs that may still arrive.
func (w *Writer) Late() map[Key]Late {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.mu.late, func(_ Key, l Late) bool { return !time.Now().Before(l.Until) })
	return maps.Clone(w.mu.late)
}
