package bucketpath

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"varve/internal/config"
)

// Advice tells people how to set up producers for this path.
const Advice = `The bucket delays each acknowledgement by half a second or more, so default producers are slow.
Give direct topics a producer of their own, and set:
  Java         linger.ms=100 batch.size=1000000 max.request.size=8000000 buffer.memory=268435456
  librdkafka   keep linger.ms and batch.size. With idempotence it serves 20 partitions a second on a broker. Choose
               few partitions, sticky.partitioning.linger.ms=1000 for records without keys, or no idempotence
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
	maxProducers = 20
	keptFor      = 10 * time.Minute
)

// Producers has some of the clients that were held back lately. It is safe for concurrent use.
type Producers struct {
	mu   sync.Mutex
	seen map[string]sighting
}

// A sighting is when and why a client was last held back.
type sighting struct {
	at    time.Time
	cause Cause
}

// Add copies name.
func (p *Producers) Add(name string, cause Cause, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.expire(now)
	_, isKnown := p.seen[name]
	if isKnown || len(p.seen) < maxProducers {
		p.seen[strings.Clone(name)] = sighting{at: now, cause: cause}
	}
}

// Names returns in order all of them, and those whose cause is OnePartition.
func (p *Producers) Names(now time.Time) (all, onePartition []string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.expire(now)
	all = slices.Sorted(maps.Keys(p.seen))
	for _, name := range all {
		if p.seen[name].cause == OnePartition {
			onePartition = append(onePartition, name)
		}
	}
	return all, onePartition
}

func (p *Producers) expire(now time.Time) {
	if p.seen == nil {
		p.seen = map[string]sighting{}
	}
	maps.DeleteFunc(p.seen, func(_ string, s sighting) bool { return now.Sub(s.at) > keptFor })
}
