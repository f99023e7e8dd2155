package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"varve/internal/base/vfs"
)

var bucketDir = flag.String("bucket-dir", "/dev/shm", "where sustained loads have their buckets; not the disk of -dir")

// A sustainedLoad runs for minutes on brokers with a bucket.
type sustainedLoad struct {
	title                  string // on the page
	partitions, segmentMiB int
	records                int // of a batch
	// A saturating load has so many connections to each broker, and requests in flight on each. Without them it offers
	// its rate to one broker.
	conns, inflight int
	rate            float64 // bytes per second; 0: liveRate
	library         library // its clients saturate the brokers instead, in batches of their own
	replicated      bool    // on three brokers instead of one
	lz4             bool
	tls             bool
	beside          sideLoad // may be nil
	countsDevice    bool     // its figures include the writes of the logs' device
}

func (l *sustainedLoad) saturates() bool { return l.conns > 0 || l.library != noLibrary }

const (
	liveRate              = 10e6 // bytes per second
	defaultSustainedPairs = 3

	// A broker with a limit for its uploads defers no compression, so its rate lasts for ever. None reaches this one.
	copyRateSetting, unreachedCopyRate = "remote.log.manager.copy.max.bytes.per.second", "10000000000"
)

// variants are the systems of sustained loads. Those of one product share its broker, each with a topic of its own.
var variants = map[string]struct{ title, setting string }{
	"varve":          {"Varve", ""},
	"varve-raw":      {"Varve, no compression", "varve.tier.compression=none"},
	"varve-untiered": {"Varve, no tiering", "remote.storage.enable=false"},
	"kafka":          {"Kafka", ""},
	"kafka-syncing":  {"Kafka that syncs", "flush.messages=1"},
	"disk":           {"the disk alone", ""},
}

// measure returns l as a measure. The first of the systems is the one under test.
func (l sustainedLoad) measure(name, systems, title, about string) measure {
	l.title = title
	return measure{name: name, about: about, systems: strings.Fields(systems), sustained: &l}
}

// sustained are the sustained loads of the page.
func sustained() []measure {
	java := sustainedLoad{partitions: 12, segmentMiB: 8, records: smallBatch, replicated: true, lz4: true,
		library: javaLibrary}
	kcat := java
	kcat.library = librdkafka
	many := sustainedLoad{partitions: 12, segmentMiB: 32, records: 32, conns: replicatedConns, inflight: 1,
		replicated: true, lz4: true}

	few := sustainedLoad{partitions: 8, segmentMiB: 32, records: smallBatch}
	tls, replay, erase, batches := few, few, few, few
	tls.tls, replay.beside, erase.beside = true, replayHistory, eraseHistory
	batches.conns, batches.inflight = 4, 5
	spread := sustainedLoad{partitions: spreadPartitions, segmentMiB: 4, records: smallBatch}
	single := sustainedLoad{partitions: 64, segmentMiB: 8, records: 1, conns: 64, inflight: 1}
	spreadSingle := sustainedLoad{partitions: spreadPartitions, segmentMiB: 4, records: 1, conns: 16, inflight: 5}

	const both, peers = "varve varve-raw", " kafka kafka-syncing"
	return []measure{
		java.measure("max-java", both+" kafka", "Java producer and consumer, lz4, three replicas",
			"One saturating Java producer and a consumer group, on 12 partitions with three replicas"),
		kcat.measure("max-librdkafka", both+" kafka", "librdkafka producer and consumer, lz4, three replicas",
			"One saturating kcat and a consumer group, on 12 partitions with three replicas"),
		many.measure("max-rf3", both+" kafka", "240 synthetic producers, lz4, three replicas",
			"80 saturating producers with one lz4 batch of 32 records in flight at each of three brokers, "+
				"on 12 partitions with three replicas"),
		few.measure("live-8", "varve varve-untiered"+peers+" disk", "Latency at 10 MB/s, one broker",
			"10 MB/s in batches of 16 KiB to 8 partitions"),
		spread.measure("live-1000", "varve"+peers, "Latency on 1,000 partitions",
			"10 MB/s in batches of 16 KiB to 1,000 partitions"),
		tls.measure("live-tls", "varve kafka", "Latency over TLS", "`live-8` over TLS 1.3"),
		replay.measure("live-replay", "varve kafka", "Latency beside a replay",
			"`live-8` beside a consumer that replays 100 MB/s from the bucket"),
		erase.measure("live-erase", "varve", "Latency beside erasures",
			"`live-8` beside erasures, one a turn, in all segments of another topic"),
		single.measure("max-single", both+peers, "64 synthetic producers of single records, one broker",
			"64 saturating producers with one record in flight each, on 64 partitions"),
		batches.measure("max-batches", both+peers, "4 synthetic producers of 16 KiB batches, one broker",
			"4 saturating producers with 5 batches of 16 KiB in flight each, on 8 partitions"),
		spreadSingle.measure("max-1000", "varve"+peers, "Single records to 1,000 partitions",
			"16 saturating producers with 5 records in flight each, on 1,000 partitions"),
	}
}

// sustainedNamed returns a sustained load of the page.
func sustainedNamed(name string) (measure, bool) {
	for _, m := range sustained() {
		if m.name == name {
			return m, true
		}
	}
	return measure{}, false
}

// furtherSustained are the sustained loads that are not on the page.
func furtherSustained() []measure {
	tls := sustainedLoad{partitions: 8, segmentMiB: 32, records: smallBatch, conns: 4, inflight: 5, tls: true}
	small := sustainedLoad{partitions: spreadPartitions, segmentMiB: 4, records: 1, rate: 5e6, countsDevice: true}
	return []measure{
		tls.measure("max-tls", "varve varve-raw kafka", "", "`max-batches` over TLS 1.3"),
		small.measure("live-small", "varve kafka", "",
			"5 MB/s in batches of 1 KiB to 1,000 partitions, with the device's writes"),
	}
}

// A sustainedTurn returns its figures, and at a fixed rate its requests.
type sustainedTurn func(length time.Duration) (figures, []pacedRequest, error)

// A sustainedRun has the brokers of one load.
type sustainedRun struct {
	options
	load          *sustainedLoad
	logs, buckets string
	brokers       map[string]*deployment // by product
	jvm           *clientJVM             // nil unless the load has Java's clients
	clients       []realClients
	quick         bool // the turns are those of -compare
}

// measureSustained gives each system of m a warm-up, and then turns of length; 0: a minute.
func (o options) measureSustained(base string, m measure, length time.Duration) (r result) {
	r = result{measure: m, bySystem: map[string][]figures{}, timelines: map[string][]series{},
		length: cmp.Or(length, time.Minute)}
	jvm, err := o.startClientJVM(base, m.sustained)
	if err != nil {
		r.err = err
		return r
	}
	s := &sustainedRun{options: o, load: m.sustained, logs: filepath.Join(base, m.name), buckets: bucketsOf(base),
		brokers: map[string]*deployment{}, jvm: jvm}
	r.err = s.measure(&r)
	jvm.end()
	s.kill()
	r.err = errors.Join(r.err, os.RemoveAll(s.logs), os.RemoveAll(s.buckets))
	return r
}

// kill ends the clients and the brokers, whose data nobody needs any more.
func (s *sustainedRun) kill() {
	for _, c := range s.clients {
		c.close()
	}

	// These calls fail if a broker has ended, which has failed its turn.
	for _, d := range s.brokers {
		if d.cluster != nil {
			_ = d.cluster.end()
			continue
		}
		_ = d.kill()
		_ = d.stop() // ends its Postgres, and releases its ports
	}
}

func bucketsOf(base string) string { return filepath.Join(*bucketDir, filepath.Base(base)+"-buckets") }

func (s *sustainedRun) measure(r *result) (err error) {
	order := slices.Clone(r.measure.systems)
	turns := map[string]sustainedTurn{}
	for _, name := range order {
		if turns[name], err = s.prepare(name); err != nil {
			return fmt.Errorf("preparing %s: %w", name, err)
		}
	}

	if s.load.beside == nil {
		defer freeBuckets(s.buckets)()
	}
	for _, name := range order {
		if _, _, err := turns[name](s.warmUpOf(name, r)); err != nil {
			return fmt.Errorf("warm-up of %s: %w", name, err)
		}
	}

	for turn := range s.sustainedPairs {
		for _, name := range order {
			// No pretouch: a turn outlasts it, and freeing its pages may stall a virtual machine.
			others := begin(s.pidsBeside(name)...)
			f, requests, err := turns[name](r.length)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			wall, cpu := others.end()
			f[othersCPU] = 100 * cpu / wall
			if len(requests) > 0 {
				r.timelines[name] = append(r.timelines[name], f.addLatencies(requests))
			}
			r.bySystem[name] = append(r.bySystem[name], f)
			fmt.Printf("%s %d %s %v\n", r.measure.name, turn+1, name, f)
		}
		slices.Reverse(order)
	}
	return nil
}

// warmUpOf returns the length of a system's warm-up. JVMs need their time however short the turns are.
func (s *sustainedRun) warmUpOf(system string, r *result) time.Duration {
	systems, forJVM := r.measure.systems, max(r.length, s.warm)
	switch {
	case system == "kafka" && s.load.replicated: // three JVMs compile the same code
		return 2 * forJVM
	case system == "kafka":
		return forJVM
	case s.jvm != nil && system == systems[0] && !slices.Contains(systems, "kafka"):
		return forJVM
	}
	return r.length / 6
}

// productOf returns whose brokers a system uses.
func productOf(system string) string {
	product, _, _ := strings.Cut(system, "-")
	return product
}

// pidsBeside are the process ids of the brokers that wait during a system's turn.
func (s *sustainedRun) pidsBeside(system string) (pids []int) {
	for product, d := range s.brokers {
		if product != productOf(system) {
			pids = append(pids, d.pids()...)
		}
	}
	return pids
}

func (s *sustainedRun) prepare(name string) (sustainedTurn, error) {
	if name == "disk" {
		return diskTurn(s.logs, s.load.records*recordSize), os.MkdirAll(s.logs, 0o755)
	}
	t, err := s.topicOf(name)
	return t.turn, err
}

// topicOf makes the topic of a system, and starts its brokers unless they run.
func (s *sustainedRun) topicOf(name string) (*tieredTopic, error) {
	product := productOf(name)
	if s.brokers[product] == nil {
		d, err := s.start(product, filepath.Join(s.logs, product), filepath.Join(s.buckets, product))
		if err != nil {
			return nil, err
		}
		s.brokers[product] = d
	}

	t, err := newTieredTopic(s.brokers[product], name, s.load, variants[name].setting)
	if err == nil && s.load.beside != nil {
		err = t.addHistory(s.historyBytes())
	}
	if err == nil && s.load.library != noLibrary {
		err = s.openClients(t)
	}
	return t, err
}

// historyBytes is the size of the topic that a sideLoad works on.
func (s *sustainedRun) historyBytes() int64 {
	if s.quick {
		return s.sizeMB * 1e6 / 4
	}
	return s.sizeMB * 1e6 / 2
}

// start runs brokers that upload and trim within seconds, as the script has Kafka do.
func (s *sustainedRun) start(product, dir, bucket string) (d *deployment, err error) {
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.MkdirAll(bucket, 0o755)); err != nil {
		return nil, err
	}
	d = &deployment{run: &run{dir: dir}, topics: map[string][]target{}}
	switch {
	case !s.load.replicated:
		d.broker, err = s.startBroker(product, dir, bucket)
		return d, err
	case product == "kafka":
		d.cluster, err = startKafkaCluster(s.kafka, dir, nil, "--tiered", "rsm.config.dir="+bucket,
			"rlmm.config.remote.log.metadata.topic.replication.factor=3")
	default:
		d.cluster, err = startVarveClusterOn(s.varve, dir, "file://"+bucket,
			quickTier+copyRateSetting+": "+unreachedCopyRate+"\n")
	}
	if err != nil {
		return nil, err
	}

	d.broker = d.cluster.nodes[0].broker
	if product == "varve" {
		d.binary = s.varve
	}
	return d, nil
}

func (s *sustainedRun) startBroker(product, dir, bucket string) (*broker, error) {
	if product == "kafka" {
		return startKafkaWithTLS(s.kafka, s.varve, dir, "--tiered", "rsm.config.dir="+bucket)
	}

	settings := []string{"varve.bucket.url=file://" + bucket, "varve.metadata.standby.lag.ms=0",
		"remote.log.manager.task.interval.ms=1000", "varve.console.local.enable=true", "varve.api.erase.enable=true",
		copyRateSetting + "=" + unreachedCopyRate}
	if s.quick && s.load.beside != nil { // each cache holds half of the history, as in the long form
		settings = append(settings, fmt.Sprint("varve.tier.cache.bytes=", s.historyBytes()/2),
			fmt.Sprint("varve.tier.cache.memory.bytes=", s.historyBytes()/2))
	}
	return startVarveWithTLS(s.varve, dir, settings...)
}

// diskTurn appends pieces of size bytes to a file at liveRate. Those that are due share a sync.
func diskTurn(dir string, size int) sustainedTurn {
	return func(length time.Duration) (_ figures, all []pacedRequest, err error) {
		file, err := os.CreateTemp(dir, "")
		if err != nil {
			return nil, nil, err
		}
		defer file.Close()
		piece, start := make([]byte, size), time.Now()
		due := func(i int) time.Duration { return time.Duration(i*size) * (time.Second / liveRate) }
		for err == nil && due(len(all)) < length {
			sleepUntil(start.Add(due(len(all))))
			end := len(all)
			for now := min(time.Since(start), length-1); err == nil && due(end) <= now; end++ {
				_, err = file.Write(piece)
			}
			for err = cmp.Or(err, file.Sync()); len(all) < end; {
				all = append(all, pacedRequest{due(len(all)), time.Since(start) - due(len(all))})
			}
		}
		return figures{mbPerSecond: float64(len(all)*size) / 1e6 / time.Since(start).Seconds()}, all, err
	}
}

// freeBuckets makes large objects sparse a few seconds after their upload, until stop. They would not fit in memory.
func freeBuckets(dir string) (stop func()) {
	const keptBytes, minAge = 64 << 10, 5 * time.Second
	freed := map[string]bool{}
	free := func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() || freed[path] || strings.Contains(path, ".tmp~") {
			return nil // brokers rename and delete files meanwhile
		}
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > minAge {
			freed[path] = true
			isRecords := strings.HasSuffix(path, ".log") || strings.Contains(path, "/tail")
			if isRecords && info.Size() > keptBytes {
				_, _ = os.Truncate(path, keptBytes), os.Truncate(path, info.Size())
			}
		}
		return nil
	}

	done := make(chan struct{})
	go func() {
		for {
			select {
			case <-done:
				return
			case <-time.After(minAge):
				// Not sooner, because freeing takes CPU from a load that may not need it.
				if total, left := vfs.Space(dir); total-left > min(total/4, 6e9) {
					_ = filepath.WalkDir(dir, free)
				}
			}
		}
	}()
	return func() { done <- struct{}{} }
}
