package main

import (
	"errors"
	"fmt"
	"syscall"
	"time"
)

// A load is work that the systems do in short turns.
type load struct {
	on     setup
	turn   turnFunc
	limits turnFunc // measures the disk or the store without a broker; may be nil
	shown  []string // the figures on the page
	cold   int      // Kafka has not run this code yet, and warms up at least so many times -warm
	bulk   bool     // a turn writes gigabytes

	queue    bool // it belongs to the table of queues
	restarts bool // each turn restarts a broker, so a warm-up would be lost
}

type turnFunc func(*deployment) (figures, error)

// The figures of loads. Rates are better when higher, all others when lower.
const (
	perSecond     = "per second"
	mbPerSecond   = "MB/s"
	cpuEach       = "CPU µs each"
	p50           = "p50 ms"
	p99           = "p99 ms"
	deviceWrites  = "device writes/s"
	amplification = "bytes written per byte"
	syncTime      = "write and sync ms"
)

const spreadPartitions = 1000

// published are the measures of docs/benchmarks.md. Those with many partitions come last in their
// setup, so that these do not burden the others.
func published() []measure {
	of := func(name, about string, l load, shown ...string) measure {
		l.shown = shown
		m := measure{name: name, about: about, systems: []string{"varve", "kafka"}, load: &l}
		if l.on == onSlowDisk || l.on == onSlowStore {
			m.systems = m.systems[:1]
		}
		return m
	}
	java := func(name, about, producer, topic string) measure {
		return of(name, "Java producer, "+about, load{turn: javaTurn(producer, topic)}, cpuEach)
	}
	replay := func(partitions int, about string) measure {
		return of(fmt.Sprint("replay-", partitions), "replay of "+about,
			load{on: onSlowStore, turn: replayTurn(partitions), limits: storeBandwidth}, mbPerSecond)
	}
	const (
		aboutAcks   = "64 producers, one record in flight each"
		aboutSpread = "1 KiB batches, 1,000 partitions"
	)
	return []measure{
		of("acks", aboutAcks, load{turn: ackingTurn}, perSecond),
		of("small", "16 KiB batches of 150-byte records, 12 partitions",
			load{turn: bulkTurn(12, 102, 150), bulk: true}, mbPerSecond),
		of("large", "256 KiB batches, 8 partitions",
			load{turn: bulkTurn(8, bigBatch, recordSize), bulk: true, limits: diskLimits}, mbPerSecond),
		java("java-plain", "uncompressed", "none", "producer"),
		java("java-lz4", "lz4", "lz4", "producer"),
		java("java-zstd", "zstd", "zstd", "producer"),
		java("java-gzip", "gzip", "gzip", "producer"),
		java("topic-zstd", "topic with compression.type=zstd", "none", "zstd"),
		of("transactions", "transactions of two records, 16 producers", load{turn: transactions, cold: 2}, perSecond),
		of("spread", aboutSpread, load{turn: spreadTurn}, perSecond),
		of("paced", aboutSpread+", 5 MB/s", load{turn: pacedTurn(5e6)}, p99, deviceWrites, amplification),
		of("slow-disk", aboutSpread+", 20 MB/s offered",
			load{on: onSlowDisk, turn: pacedTurn(20e6), limits: diskLimits}, mbPerSecond, p99, deviceWrites),
		replay(1, "one partition"),
		replay(8, "8 partitions"),
		replay(64, "64 partitions"),
		of("seek", "first record at a random offset, index cached",
			load{on: onSlowStore, turn: seekTurn, limits: storeLatency}, p50),
		of("upload", "a saturating producer on 4 partitions, until the bucket has all",
			load{on: onSlowStore, turn: uploadTurn, limits: storeUploads, bulk: true}, mbPerSecond),
		of("acks-rf3", aboutAcks, load{on: threeBrokers, turn: ackingTurn, cold: 3}, perSecond),
		of("spread-rf3", aboutSpread, load{on: threeBrokers, turn: spreadTurn}, perSecond),
		of("paced-rf3", aboutSpread+", 5 MB/s", load{on: threeBrokers, turn: pacedTurn(5e6)},
			mbPerSecond, p99, deviceWrites, amplification),
	}
}

// rates ends a sample in which n records, transactions or seeks were handled.
func (s sample) rates(n int) figures {
	wall, cpu := s.end()
	f := figures{perSecond: float64(n) / wall}
	if cpu > 0 && n > 0 {
		f[cpuEach] = 1e6 * cpu / float64(n)
	}
	return f
}

// with adds the quantiles of l.
func (f figures) with(l latencies) figures {
	if len(l) > 0 {
		f[p50], f[p99] = l.quantile(.5), l.quantile(.99)
	}
	return f
}

func ackingTurn(d *deployment) (figures, error) {
	targets, err := d.topic("acks", 64, nil)
	if err != nil {
		return nil, err
	}
	s := begin(d.pids()...)
	l, err := acknowledge(targets, "acks", d.length)
	return s.rates(len(l)).with(l), err
}

func spreadTurn(d *deployment) (figures, error) {
	return d.saturate("spread", spreadPartitions, 16, 1, recordSize)
}

// bulkTurn has a topic for each turn: together they would fill the disk.
func bulkTurn(partitions, records, size int) turnFunc {
	return func(d *deployment) (figures, error) {
		topic := fmt.Sprint("bulk-", d.turns)
		f, err := d.saturate(topic, partitions, 4, records, size)
		return f, errors.Join(err, d.deleteTopic(topic))
	}
}

// saturate produces batches of so many records of size bytes for one turn.
func (d *deployment) saturate(topic string, partitions, conns, records, size int) (figures, error) {
	targets, err := d.topic(topic, partitions, nil)
	if err != nil {
		return nil, err
	}
	inflight := 5
	if len(targets) > 1 {
		conns, inflight = replicatedConns, 1
	}
	batch := newBatchOf(records, size)
	s := begin(d.pids()...)
	n, err := saturateWhile(targets, topic, conns, inflight, batch,
		func() bool { return time.Since(s.start) < d.length })
	f := s.rates(n * records)
	f[mbPerSecond] = f[perSecond] / float64(records) * float64(len(batch)) / 1e6
	return f, err
}

func pacedTurn(bytesPerSecond float64) turnFunc {
	return func(d *deployment) (figures, error) {
		targets, err := d.topic("spread", spreadPartitions, nil)
		if err != nil {
			return nil, err
		}
		batch := newBatch(1)
		before, unknown := readDevice(d.disk)
		s := begin(d.pids()...)
		s.start = s.start.Add(connectTime)
		l, err := paced(targets, "spread", bytesPerSecond, batch, 2*d.length)
		if err != nil {
			return nil, err
		}
		wall, _ := s.end()
		f := s.rates(len(l)).with(l)
		f[mbPerSecond] = f[perSecond] * float64(len(batch)) / 1e6

		// Writes that a broker has left to the kernel count, too.
		syscall.Sync()
		after, err := readDevice(d.disk)
		if err := errors.Join(unknown, err); err != nil {
			fmt.Println("device writes are not measured:", err)
		} else if after.writes > before.writes { // otherwise the device keeps no statistics
			f[deviceWrites] = (after.writes - before.writes) / wall
			f[amplification] = (after.bytes - before.bytes) / float64(len(l)*len(batch))
		}
		return f, nil
	}
}
