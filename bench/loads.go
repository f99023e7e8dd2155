package main

import "fmt"

// A load is work that the systems do in short turns.
type load struct {
	on     setup
	turn   turnFunc
	limits turnFunc // measures the disk or the store without a broker; may be nil
	shown  []string // the figures on the page
	cold   int      // Kafka has not run this code yet, and warms up at least so many times -warm

	queue    bool // it measures share groups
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

// measure returns l as a measure with these figures on the page. Kafka takes part unless the hardware is simulated.
func (l load) measure(name, about string, shown ...string) measure {
	l.shown = shown
	m := measure{name: name, about: about, systems: []string{"varve", "kafka"}, load: &l}
	if l.on.isSimulated() {
		m.systems = m.systems[:1]
	}
	return m
}

func codecLoads() []measure {
	java := func(name, about, producer, topic string) measure {
		return load{turn: javaTurn(producer, topic)}.measure(name, "Java producer, "+about, cpuEach)
	}
	return []measure{
		java("java-plain", "uncompressed", "none", "producer"),
		java("java-lz4", "lz4", "lz4", "producer"),
		java("java-zstd", "zstd", "zstd", "producer"),
		java("java-gzip", "gzip", "gzip", "producer"),
		java("topic-zstd", "topic with compression.type=zstd", "none", "zstd"),
	}
}

func transactionLoads() []measure {
	l := load{turn: transactions, cold: 2}
	return []measure{l.measure("transactions", "transactions of two records, 16 producers", perSecond)}
}

func slowDiskLoads() []measure {
	l := load{on: onSlowDisk, turn: slowDiskTurn, limits: diskLimits}
	return []measure{l.measure("slow-disk", "1 KiB batches, 1,000 partitions, 20 MB/s offered",
		mbPerSecond, p99, deviceWrites, amplification)}
}

func slowStoreLoads() []measure {
	replay := func(partitions int, about string) measure {
		l := load{on: onSlowStore, turn: replayTurn(partitions), limits: storeBandwidth}
		return l.measure(fmt.Sprint("replay-", partitions), "replay of "+about, mbPerSecond)
	}
	seek := load{on: onSlowStore, turn: seekTurn, limits: storeLatency}
	return []measure{
		replay(1, "one partition"),
		replay(8, "8 partitions"),
		replay(64, "64 partitions"),
		seek.measure("seek", "first record at a random offset, index cached", p50),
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

func slowDiskTurn(d *deployment) (figures, error) {
	const bytesPerSecond = 20e6
	targets, err := d.topic("spread", spreadPartitions, nil)
	if err != nil {
		return nil, err
	}
	batch := newBatch(1)
	device := beginDevice(d.disk)
	s := begin(d.pids()...)
	s.start = s.start.Add(connectTime)
	l, err := paced(targets, "spread", bytesPerSecond, batch, 2*d.length)
	if err != nil {
		return nil, err
	}
	wall, _ := s.end()
	f := s.rates(len(l)).with(l)
	f[mbPerSecond] = f[perSecond] * float64(len(batch)) / 1e6
	device.end(f, wall, float64(len(l)*len(batch)))
	return f, nil
}
