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
	othersCPU  = "% of a core for the waiting brokers"
)

const (
	// Saturating producers pause while more waits for its upload than backlogSlack bytes, and what was uploaded in
	// the last backlogWindow.
	backlogSlack, backlogWindow = 160e6, 4 * time.Second
	backlogPoll                 = 250 * time.Millisecond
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
		conns = t.conns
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
	for _, l := range t.leaders {
		c, err := dial(l.addr)
		if err != nil {
			return 0, err
		}
		last, err := c.offsetsOf(t.name, l.partitions, latestTiered)
		c.Close()
		if err != nil {
			return 0, err
		}
		for _, offset := range last {
			records += offset + 1
		}
	}
	return records, nil
}

// maxWaiting returns how many records may be outside the bucket while nothing is uploaded.
func (t *tieredTopic) maxWaiting() int64 {
	bytes := t.partitions*t.segmentMiB<<20/2 + backlogSlack
	return int64(bytes / t.filler.batchBytes * fillerRecords)
}

// settle waits until uploads have ended, so that they do not fall into another system's turn.
func (t *tieredTopic) settle() error {
	defer syscall.Sync()
	before := int64(-1)
	return testwait.Retry(turnTimeout, 1500*time.Millisecond, func() error {
		now, err := t.uploaded()
		if err == nil && t.tiered && (now != before || t.acked.Load()-now > t.maxWaiting()) {
			err = fmt.Errorf("the bucket has %d of %d records", now, t.acked.Load())
		}
		before = now
		return err
	})
}

func (t *tieredTopic) turn(length time.Duration) (f figures, requests []pacedRequest, err error) {
	f = figures{}
	err = t.whileLoaded(f, func(context.Context) error {
		if t.conns == 0 {
			return t.measure(f, func() (err error) {
				requests, err = t.offer(length)
				return err
			})
		}
		time.Sleep(length / 6) // until the backlog has its size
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
	if t.conns > 0 {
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
	before, err := t.uploaded()
	device, cpuBefore := beginDevice(t.dir), t.cpu()
	acked, began := t.acked.Load(), time.Now()
	err = errors.Join(err, work())
	wall, cpu := time.Since(began).Seconds(), t.cpu()-cpuBefore
	mb := float64(t.acked.Load()-acked) * mbPerRecord
	after, failed := t.uploaded()
	uploadedMB := float64(after-before) * mbPerRecord

	f[mbPerSecond], f[cpuPerGB] = mb/wall, 1000*cpu/mb
	if t.tiered {
		f[backlogMB] = mb - uploadedMB
	}
	if t.conns > 0 {
		f[mbPerSecond] = min(mb, uploadedMB) / wall
	}
	if t.countsDevice {
		device.end(f, wall, mb*1e6)
	}
	return errors.Join(err, failed)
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

// saturate starts producers that are as fast as the uploads allow, until ctx ends.
func (t *tieredTopic) saturate(ctx context.Context, all *errgroup.Group) {
	all.Go(func() error {
		for recent := []int64{}; ctx.Err() == nil; {
			now, err := t.uploaded()
			if err != nil {
				return err
			}
			recent = append(recent[max(0, len(recent)-int(backlogWindow/backlogPoll)):], now)
			t.maxAcked.Store(now + t.maxWaiting() + now - recent[0])
			select {
			case <-ctx.Done():
			case <-time.After(backlogPoll):
			}
		}
		return nil
	})
	for n := range t.conns * len(t.leaders) {
		l := t.leaders[n%len(t.leaders)]
		next := t.producer(l)
		all.Go(func() error {
			return pipeline(t.produceAddress(l), t.inflight, math.MaxInt32, func(i int) []byte {
				for ; ctx.Err() == nil; time.Sleep(backlogPoll / 10) {
					if t.acked.Load() <= t.maxAcked.Load() {
						return next(i)
					}
				}
				return nil
			}, func(int) { t.acked.Add(int64(t.records)) })
		})
	}
}

// jsonFrames are produce requests with generated orders. They repeat too far apart for a compressor to notice.
type jsonFrames struct {
	all         [][]byte
	partitionAt int // position in each
	batchBytes  int // mean size of their batches
}

// jsonKeys is how many records jsonFrames have, each with a key of its own.
const jsonKeys = 4096

func jsonKey(i int) string { return fmt.Sprintf("%04d", i%jsonKeys) }

func newJSONFrames(topic string, records int, lz4 bool) (f jsonFrames) {
	var compressor kgo.Compressor
	if lz4 {
		compressor, _ = kgo.DefaultCompressor(kgo.Lz4Compression()) // fails only for an unknown codec
	}
	random, n := rand.New(rand.NewPCG(1, uint64(records))), 0
	var text []byte
	for n < jsonKeys {
		f.all = append(f.all, produceFrame(topic, 0, buildKeyedBatch(records, compressor, func() (key, value []byte) {
			for n++; len(text) < recordSize; {
				order, _ := json.Marshal(newTableOrder(random, tableYearStart.Add(time.Duration(n)*time.Second)))
				text = append(text, order...)
			}
			value, text = text[:recordSize], text[recordSize:]
			return []byte(jsonKey(n)), value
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
