package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testwait"
)

// Further figures of sustained loads.
const (
	p999       = "p99.9 ms"
	cpuPerGB   = "CPU s per GB"
	backlogMB  = "backlog growth, MB"
	besideRate = "MB/s beside"
	othersCPU  = "% of a core for the other system's idle brokers"
)

const (
	// Saturating producers pause while more waits for its upload than backlogSlack bytes, and what was uploaded in
	// the last backlogWindow.
	backlogSlack, backlogWindow = 160e6, 4 * time.Second
	backlogPoll                 = 250 * time.Millisecond
	// minLeadIn is how long they run at least before a turn is measured: uploads follow them by about a second.
	minLeadIn = 2 * time.Second
)

// A tieredTopic is what one system of a sustained load writes to.
type tieredTopic struct {
	*deployment
	*sustainedLoad
	name    string
	tiered  bool
	leaders []*leader
	frames  jsonFrames // of turns
	filler  jsonFrames
	history *tieredTopic // for the sideLoad
	clients realClients  // nil unless the load has a library
	erased  int          // keys

	acked    atomic.Int64 // records
	maxAcked atomic.Int64 // saturating producers pause beyond it
}

// A leader is a broker of a tieredTopic.
type leader struct {
	target
	requests atomic.Int64 // of turns: they go round its partitions
}

// fillerRecords is the size of the batches that are written before the turns.
const fillerRecords = 64

// newTieredTopic fills the first segments to different levels, so that they do not all roll at once.
func newTieredTopic(d *deployment, name string, l *sustainedLoad, setting string) (*tieredTopic, error) {
	configs := map[string]*string{"remote.storage.enable": new("true"), "local.retention.bytes": new("1"),
		"segment.bytes": new(fmt.Sprint(l.segmentMiB << 20))}
	if d.binary != "" {
		configs["varve.tier.compression"] = new("zstd") // the default, which main turns off
	}
	if l.library != noLibrary { // the consumer reads from the disk, as it would with the default retention
		configs["local.retention.bytes"] = configs["segment.bytes"]
	}
	if key, value, ok := strings.Cut(setting, "="); ok {
		configs[key] = &value
	}
	t := &tieredTopic{deployment: d, sustainedLoad: l, name: name, tiered: *configs["remote.storage.enable"] == "true",
		frames: newJSONFrames(name, l.records, l.lz4), filler: newJSONFrames(name, fillerRecords, l.lz4)}
	targets, err := d.topic(name, l.partitions, configs)
	if err != nil {
		return t, err
	}
	for _, target := range targets {
		t.leaders = append(t.leaders, &leader{target: target})
	}

	if l.replicated { // the followers of a new topic may not fetch yet
		oneBatch := func() error { return t.fill(func(int) int { return t.filler.batchBytes }) }
		if err := testwait.Retry(time.Minute, time.Second, oneBatch); err != nil {
			return t, err
		}
	}
	return t, t.fill(func(p int) int { return l.segmentMiB << 20 * p / l.partitions })
}

// fill appends about so many bytes to each partition.
func (t *tieredTopic) fill(bytes func(partition int) int) error {
	conns := 1
	if t.replicated { // Kafka waits for its followers before it reads a connection's next request
		conns = replicatedConns
	}

	var all errgroup.Group
	for _, l := range t.leaders {
		var to []int32
		for _, p := range l.partitions {
			to = append(to, slices.Repeat([]int32{p}, bytes(int(p))/t.filler.batchBytes)...)
		}
		for first := range conns {
			var buf []byte
			all.Go(func() error {
				return pipeline(l.addr, 5, math.MaxInt32, func(i int) []byte {
					n := first + i*conns
					if n >= len(to) {
						return nil
					}
					buf = t.filler.get(buf, n, to[n])
					return buf
				}, func(int) { t.acked.Add(fillerRecords) })
			})
		}
	}
	return all.Wait()
}

// producer returns the source of one connection's requests.
func (t *tieredTopic) producer(l *leader) func(int) []byte {
	var buf []byte
	return func(int) []byte {
		n := int(l.requests.Add(1))
		buf = t.frames.get(buf, n/len(l.partitions), l.partitions[n%len(l.partitions)])
		return buf
	}
}

// uploaded returns how many records the bucket has in segments.
func (t *tieredTopic) uploaded() (records int64, err error) {
	if !t.tiered {
		return 0, nil
	}
	last, err := t.sumOfOffsets(latestTiered)
	return last + int64(t.partitions), err
}

// sumOfOffsets adds what ListOffsets answers for a timestamp in all partitions.
func (t *tieredTopic) sumOfOffsets(timestamp int64) (sum int64, err error) {
	for _, l := range t.leaders {
		c, err := dial(l.addr)
		if err != nil {
			return 0, err
		}
		offsets, err := c.offsetsOf(t.name, l.partitions, timestamp)
		c.Close()
		if err != nil {
			return 0, err
		}
		for _, offset := range offsets {
			sum += offset
		}
	}
	return sum, nil
}

// maxWaiting returns how many records may be outside the bucket while nothing is uploaded.
func (t *tieredTopic) maxWaiting() int64 {
	bytes := t.partitions*t.segmentMiB<<20/2 + backlogSlack
	return int64(bytes / t.filler.batchBytes * fillerRecords)
}

// settle waits until uploads have ended, so that they do not fall into another system's turn.
func (t *tieredTopic) settle() error {
	defer syscall.Sync()
	const quietTime = 1500 * time.Millisecond // brokers look for uploads every second
	last, changed := int64(-1), time.Now()
	return testwait.Retry(turnTimeout, backlogPoll, func() error {
		now, err := t.uploaded()
		if err != nil || !t.tiered {
			return err
		}
		if now != last {
			last, changed = now, time.Now()
		}
		if time.Since(changed) < quietTime || t.acked.Load()-now > t.maxWaiting() {
			return fmt.Errorf("the bucket has %d of %d records", now, t.acked.Load())
		}
		return nil
	})
}

func (t *tieredTopic) turn(length time.Duration) (f figures, requests []pacedRequest, err error) {
	f = figures{}
	err = t.whileLoaded(f, func(context.Context) error {
		if !t.saturates() {
			return t.measure(f, func() (err error) {
				requests, err = t.offer(length)
				return err
			})
		}
		time.Sleep(max(length/6, minLeadIn)) // until the backlog has its size
		return t.measure(f, func() error {
			time.Sleep(length)
			return nil
		})
	})
	if err != nil {
		return nil, nil, err
	}
	return f, requests, errors.Join(t.settle(), t.checkNothingDeferred())
}

// checkNothingDeferred fails if a broker has left compression for later, which no figure would include.
func (t *tieredTopic) checkNothingDeferred() error {
	if t.binary == "" {
		return nil
	}
	metrics, err := t.metrics()
	if err != nil {
		return err
	}
	if bytes := metrics["varve_tier_compression_deferred_bytes_total"]; bytes > 0 {
		return fmt.Errorf("the brokers have deferred the compression of %.0f bytes despite %s", bytes, copyRateSetting)
	}
	return nil
}

// whileLoaded calls work while the saturating producers and the sideLoad run, if the load has them. It adds the rate
// of the latter to f. The context of work ends if they fail.
func (t *tieredTopic) whileLoaded(f figures, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	others, ctx := errgroup.WithContext(ctx)
	var beside float64
	if t.beside != nil {
		others.Go(func() (err error) {
			beside, err = t.beside(ctx, t.history)
			return err
		})
	}
	if t.saturates() {
		t.saturate(ctx, others)
	}

	err := work(ctx)
	cancel()
	err = errors.Join(err, others.Wait())
	if beside > 0 {
		f[besideRate] = beside / 1e6
	}
	return err
}

// measure adds the figures of work to f.
func (t *tieredTopic) measure(f figures, work func() error) error {
	const mbPerRecord = recordSize / 1e6
	device := beginDevice(t.dir)
	before, err := t.progress()
	if err != nil {
		return err
	}
	if err := work(); err != nil {
		return err
	}
	after, err := t.progress()
	if err != nil {
		return err
	}

	wall, cpu := after.at.Sub(before.at).Seconds(), after.cpu-before.cpu
	mb := float64(after.acked-before.acked) * mbPerRecord
	uploadedMB := float64(after.uploaded-before.uploaded) * mbPerRecord
	consumedMB := float64(after.consumed-before.consumed) * mbPerRecord

	f[mbPerSecond], f[cpuPerGB] = mb/wall, 1000*cpu/mb
	if t.tiered {
		f[backlogMB] = mb - uploadedMB
	}
	if t.saturates() {
		f[mbPerSecond] = min(mb, uploadedMB, consumedMB) / wall
	}
	if t.countsDevice {
		device.end(f, wall, mb*1e6)
	}
	return nil
}

// A progress is how far a tieredTopic has come.
type progress struct {
	at                        time.Time
	cpu                       float64 // seconds
	acked, consumed, uploaded int64   // records
}

func (t *tieredTopic) progress() (p progress, err error) {
	p.cpu = t.cpu()
	p.consumed, err = t.pollClients()
	if err != nil {
		return p, err
	}
	p.at, p.acked = time.Now(), t.acked.Load()
	p.uploaded, err = t.uploaded()
	return p, err
}

// produceAddress returns where the load's producers reach a leader.
func (t *tieredTopic) produceAddress(l *leader) string {
	if t.tls { // there is one broker
		return t.data()
	}
	return l.addr
}

// offer produces at the load's rate.
func (t *tieredTopic) offer(length time.Duration) ([]pacedRequest, error) {
	addr := t.produceAddress(t.leaders[0])
	requests, err := pacedWith(time.Now().Add(connectTime), alone(addr, t.partitions),
		cmp.Or(t.rate, liveRate)/float64(t.records*recordSize), length,
		func(target, int, int) func(int) []byte { return t.producer(t.leaders[0]) })
	t.acked.Add(int64(len(requests) * t.records))
	return requests, err
}

// saturate starts producers that are as fast as the uploads and the consumer allow, until ctx ends.
func (t *tieredTopic) saturate(ctx context.Context, all *errgroup.Group) {
	all.Go(func() error {
		for recent := []int64{}; ctx.Err() == nil; {
			now, err := t.uploaded()
			if err != nil {
				return err
			}
			recent = append(recent[max(0, len(recent)-int(backlogWindow/backlogPoll)):], now)
			limit := now + t.maxWaiting() + now - recent[0]
			if t.clients != nil {
				consumed, err := t.pollClients()
				if err != nil {
					return err
				}
				limit = min(limit, consumed+maxConsumerLag)
			}
			t.maxAcked.Store(limit)

			select {
			case <-ctx.Done():
			case <-time.After(backlogPoll):
			}
		}
		return nil
	})
	if t.clients != nil {
		all.Go(func() error { return t.produceWithClients(ctx) })
	}
	for n := range t.conns * len(t.leaders) {
		l := t.leaders[n%len(t.leaders)]
		next := t.producer(l)
		all.Go(func() error {
			return pipeline(t.produceAddress(l), t.inflight, math.MaxInt32, func(i int) []byte {
				for ; ctx.Err() == nil; time.Sleep(backlogPoll / 10) {
					if t.mayProduce() {
						return next(i)
					}
				}
				return nil
			}, func(int) { t.acked.Add(int64(t.records)) })
		})
	}
}

func (t *tieredTopic) mayProduce() bool { return t.acked.Load() <= t.maxAcked.Load() }

// jsonFrames are produce requests with generated orders. They repeat too far apart for a compressor to notice.
type jsonFrames struct {
	all         [][]byte
	partitionAt int // position in each
	batchBytes  int // mean size of their batches
}

// jsonKeys is how many records jsonFrames have, each with a key of its own.
const jsonKeys = 4096

func jsonKey(i int) string { return fmt.Sprintf("%04d", i%jsonKeys) }

// jsonValues returns a source of values: generated orders, cut into pieces of recordSize.
func jsonValues(seed uint64) (next func() []byte) {
	random, at := rand.New(rand.NewPCG(1, seed)), tableYearStart
	var text []byte
	return func() (value []byte) {
		at = at.Add(time.Second)
		for len(text) < recordSize {
			order, _ := json.Marshal(newTableOrder(random, at)) // it has no value that fails
			text = append(text, order...)
		}
		value, text = text[:recordSize], text[recordSize:]
		return value
	}
}

func newJSONFrames(topic string, records int, lz4 bool) (f jsonFrames) {
	var compressor kgo.Compressor
	if lz4 {
		compressor, _ = kgo.DefaultCompressor(kgo.Lz4Compression()) // fails only for an unknown codec
	}
	next, n := jsonValues(uint64(records)), 0
	for n < jsonKeys {
		f.all = append(f.all, produceFrame(topic, 0, buildKeyedBatch(records, compressor, func() (key, value []byte) {
			n++
			return []byte(jsonKey(n)), next()
		})))
	}
	f.batchBytes = len(slices.Concat(f.all...))/len(f.all) - len(produceFrame(topic, 0, nil))
	for a, b := produceFrame(topic, 0, nil), produceFrame(topic, -1, nil); a[f.partitionAt] == b[f.partitionAt]; {
		f.partitionAt++
	}
	return f
}

// get returns request i for a partition, in the memory of buf.
func (f jsonFrames) get(buf []byte, i int, partition int32) []byte {
	buf = append(buf[:0], f.all[i%len(f.all)]...)
	binary.BigEndian.PutUint32(buf[f.partitionAt:], uint32(partition))
	return buf
}
