package bucketpath

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"varve/internal/config"
)

// Advice tells people how to set up producers for this path.
const Advice = `The bucket delays each acknowledgement by half a second or more, so default producers are slow.
Keep idempotence, give direct topics a producer of their own, and set:
  Java         linger.ms=100 batch.size=1000000 max.request.size=8000000 buffer.memory=268435456
  librdkafka   keep linger.ms and batch.size at their defaults; for more, add producers
  franz-go     ProducerLinger(100*time.Millisecond), MaxBufferedRecords(100000)
  others       linger for 100 ms, batch 256 KiB or more, and do not wait for each record
varve doctor names the clients that are held back.
`

// AdviceFor returns Advice if topic settings choose this path, and else nothing.
func AdviceFor(settings map[string]*string) string {
	if path := settings[config.ReplicationPath]; path != nil && *path == string(Bucket) {
		return Advice
	}
	return ""
}

const (
	window       = 5         // requests that an idempotent producer keeps in flight
	smallBatch   = 256 << 10 // bytes
	minFull      = 10        // times that a window must fill
	maxProducers = 20
	keptFor      = 10 * time.Minute
)

// A Window counts the Produce requests of a connection that wait for the bucket. Only End may be called concurrently.
type Window struct {
	waiting atomic.Int32
	full    int // times since the last large request
}

// Begin counts a request with so many bytes of records. It reports whether small requests hold the producer back.
func (w *Window) Begin(bytes int) bool {
	isFull := w.waiting.Add(1) == window
	if bytes >= smallBatch {
		w.full = 0
	} else if isFull {
		w.full++
	}
	return isFull && w.full >= minFull
}

// End follows each Begin.
func (w *Window) End() { w.waiting.Add(-1) }

// Producers has some of the clients that were held back lately. It is safe for concurrent use.
type Producers struct {
	mu   sync.Mutex
	seen map[string]time.Time
}

// Add copies name.
func (p *Producers) Add(name string, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.expire(now); len(p.seen) < maxProducers || !p.seen[name].IsZero() {
		p.seen[strings.Clone(name)] = now
	}
}

// Names returns them in order.
func (p *Producers) Names(now time.Time) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expire(now)
	return slices.Sorted(maps.Keys(p.seen))
}

func (p *Producers) expire(now time.Time) {
	if p.seen == nil {
		p.seen = map[string]time.Time{}
	}
	maps.DeleteFunc(p.seen, func(_ string, at time.Time) bool { return now.Sub(at) > keptFor })
}
