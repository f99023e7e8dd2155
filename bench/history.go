package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"

	"varve/internal/test/aged"
	"varve/internal/test/testwait"
)

// historyOptions are those of the measures with very many segments.
type historyOptions struct {
	partitions, segments int
	restores             int
	forkGiB              int
	latency              time.Duration
}

func (o *historyOptions) flags() {
	flag.IntVar(&o.partitions, "history-partitions", 10_000, "partitions in restore, segments, checkpoints and fork")
	flag.IntVar(&o.segments, "history-segments", 1_000_000, "live segments of all of them")
	flag.IntVar(&o.restores, "restore-runs", 0, "runs of restore, which take minutes (default: -pairs)")
	flag.IntVar(&o.forkGiB, "fork-gib", 1024, "GiB that the fork gets")
	flag.DurationVar(&o.latency, "store-latency", 20*time.Millisecond, "of each request to the simulated store")
}

// check returns why the measures cannot run with these sizes.
func (o historyOptions) check() error {
	const fewestSegments = 10 // of a partition: retention takes the first ones
	if o.partitions < historyTopics || o.segments < fewestSegments*o.partitions || o.forkGiB < forkPartitions {
		return fmt.Errorf("give at least %d -history-partitions, %d -history-segments for each of them, and %d "+
			"-fork-gib", historyTopics, fewestSegments, forkPartitions)
	}
	return nil
}

// historical are the measures of what is in the bucket. restore comes first: the others change the
// history, and write checkpoints of it.
func historical() []measure {
	varve := []string{"varve"}
	return []measure{
		{name: "restore", systems: varve, history: restore, about: "`varve restore --disks-lost` into an empty " +
			"database, then one broker with an empty disk, until a consumer has a record of any partition, and " +
			"until all partitions are served. Binary, S3 driver, Postgres (with fsync and 128 MB of buffers) and " +
			"client are real. The store is simulated, with 20 ms a request: it makes up the listing and objects of " +
			"segments of 1 GiB. SQL has made their rows, and a broker the checkpoint. One partition in 60 has a " +
			"segment that the checkpoint lacks"},
		{name: "segments", systems: varve, history: manySegments, about: "the restored broker, started again: its " +
			"RSS after some passes of retention, less that of a broker without topics and of one " +
			"with the same partitions and no segments; a pass in which nothing is due, and one in which a tenth of " +
			"the partitions lose a segment; the first ListOffsets by time of each of 21 partitions, while the " +
			"simulated store answers at once"},
		{name: "checkpoints", systems: varve, history: checkpoints, about: "what one checkpoint of the restored " +
			"cluster costs, as a share of the minute that it stands for. Before it, SQL changes the row of a segment " +
			"for one partition in 60, and a group commits offsets for a tenth of the partitions. The CPU includes " +
			"all else that broker and Postgres do between two checkpoints, which are 2 s apart here. Once a day, a " +
			"checkpoint reads all rows (whole)"},
		{name: "fork", systems: varve, history: fork, about: "`varve topic fork --at` a moment in the middle of a " +
			"segment, of a topic with 8 partitions in the restored cluster, with the simulated store at 20 ms a " +
			"request; then until a consumer has the first record of the fork"},
		{name: "verify", systems: []string{"varve-minio"}, run: verify, about: "`varve tier verify --max-rate 0` of " +
			"one partition in a MinIO on this machine, with batches of 16 KiB; and the p99 of 10 MB/s in such " +
			"batches to another topic, beside a verify at its default pace. Turns of 250 ms alternate: in quiet " +
			"ones the verify is suspended. The columns of p99 are those of renewals"},
		{name: "requests", systems: []string{"varve-minio-counted"}, run: requests, about: "requests about segments " +
			"of the default size that a proxy before MinIO counts (PUT: also POST; GET: also HEAD): for the upload, " +
			"for the first record at a random offset with nothing cached, and for a consumer that reads all"},
	}
}

// runsOf returns how often each system of m is measured.
func (o options) runsOf(m measure) int {
	if m.name == "restore" && o.history.opt.restores > 0 {
		return o.history.opt.restores
	}
	return o.pairs
}

// onHistory runs a measure, for which it makes the history if this is the first one.
func (o options) onHistory(base string, m measure) (figures, error) {
	h := o.history
	if h.store == nil {
		dir, err := tempDir(base, "history")
		if err := errors.Join(err, h.opt.check()); err != nil {
			return nil, err
		}
		h.binary = o.varve
		if err := h.begin(dir); err != nil {
			return nil, err
		}
	}
	h.store.latency.Store(int64(h.opt.latency))
	return m.history(h)
}

// Settings of the broker.
const (
	noCheckpoints   = "varve.backup.interval.ms=0"
	fastCheckpoints = "varve.backup.interval.ms=2000"
	fastRetention   = "log.retention.check.interval.ms=2000"
)

func restore(h *history) (figures, error) {
	if err := h.emptyAll(); err != nil {
		return nil, err
	}
	before := h.used()
	s := begin(os.Getpid())
	commandCPU, err := h.varve("restore", "--disks-lost")
	if err != nil {
		return nil, err
	}
	command, _ := s.end()
	fmt.Printf("restored in %.0f s, with %.0f s of CPU and %.0f s of Postgres\n", command, commandCPU,
		h.usedSince(before).postgres)

	// The broker writes no checkpoint, so that each run restores the same one.
	if err := h.start(noCheckpoints); err != nil {
		return nil, err
	}
	if err := h.awaitAnyRecord(); err != nil {
		return nil, err
	}
	first, _ := s.end()

	if err := h.awaitServed(); err != nil {
		return nil, err
	}
	all, storeCPU := s.end()
	used := h.usedSince(before)
	h.restored = true
	return figures{"partitions": float64(h.opt.partitions), "segments": float64(h.opt.segments), "command s": command,
		"first record s": first, "all served s": all, "CPU-s command": commandCPU, "CPU-s broker": used.broker,
		"CPU-s Postgres": used.postgres, "CPU-s store and client": storeCPU}, nil
}

// awaitAnyRecord tries partitions by chance until one is served, and reads its first record.
func (h *history) awaitAnyRecord() error {
	c, err := dial(h.broker.Addr)
	if err != nil {
		return err
	}
	defer c.Close()

	return testwait.Retry(historyPatience, 10*time.Millisecond, func() error {
		t := h.topics[rand.N(len(h.topics))]
		partition := rand.N(int32(t.Partitions))
		if _, err := c.offsetsOf(t.Name, []int32{partition}, -1); err != nil {
			return err
		}
		return awaitRecord(h.broker.Addr, t.Name, partition, 0)
	})
}

// awaitRecord waits until a fetch at offset gives a record.
func awaitRecord(addr, topic string, partition int32, offset int64) error {
	f, err := newFetcher(addr, topic, []int64{offset})
	if err != nil {
		return err
	}
	defer f.c.Close()
	f.first = partition

	return testwait.Retry(historyPatience, 5*time.Millisecond, func() error {
		got, err := f.poll(500 * time.Millisecond)
		if err == nil && got == 0 {
			err = fmt.Errorf("%s-%d has no record at offset %d", topic, partition, offset)
		}
		return err
	})
}

// awaitServed waits until every partition ends where its segments in the bucket do.
func (h *history) awaitServed() error {
	c, err := dial(h.broker.Addr)
	if err != nil {
		return err
	}
	defer c.Close()

	for _, t := range append([]*aged.Topic{h.forked}, h.topics...) {
		err := testwait.Retry(historyPatience, 200*time.Millisecond, func() error {
			ends, err := c.offsets(t.Name, t.Partitions, -1)
			for p, end := range ends {
				if want := t.Offset(t.InBucket(int32(p))); end != want {
					return fmt.Errorf("%s-%d ends at offset %d, not at %d", t.Name, p, end, want)
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// serve has the restored cluster run with settings. A broker that has them already goes on.
func (h *history) serve(settings ...string) error {
	if !h.restored {
		if _, err := restore(h); err != nil {
			return err
		}
	}
	if h.settings == strings.Join(settings, "\n") {
		return nil
	}
	if err := h.start(settings...); err != nil {
		return err
	}
	return h.awaitServed()
}

func manySegments(h *history) (figures, error) {
	// Each run has a new process, which has read no row yet.
	if err := h.stop(); err != nil {
		return nil, err
	}
	if err := h.serve(noCheckpoints, fastRetention); err != nil {
		return nil, err
	}

	// The first pass may have begun before all partitions were led. The second one finds all.
	f := figures{"segments": float64(h.opt.segments)}
	for range 2 {
		if _, err := h.awaitRetention(); err != nil {
			return nil, err
		}
	}
	if err := h.measureRetention(f); err != nil {
		return nil, err
	}

	// The look-ups come last, because they fill the cache of chunks.
	rss := rssMB(h.broker.Pid())
	f["MB beyond idle"] = rss - h.idleMB
	f["MB beyond the partitions"] = rss - h.emptyMB
	f["MB at most, with the start"] = peakMB(h.broker.Pid())
	return f, h.measureLookUps(f)
}

// awaitRetention waits for the end of a pass of retention, and returns how many seconds it took.
func (h *history) awaitRetention() (seconds float64, err error) {
	const count, sum = "varve_tier_retention_seconds_count", "varve_tier_retention_seconds_sum"
	before, err := metricsOf(h.broker.HTTP)
	if err != nil {
		return 0, err
	}
	err = testwait.Retry(historyPatience, 500*time.Millisecond, func() error {
		now, err := metricsOf(h.broker.HTTP)
		if err == nil && now[count] == before[count] {
			err = errors.New("no pass of retention has ended")
		}
		seconds = now[sum] - before[sum]
		return err
	})
	return seconds, err
}

// measureRetention measures the next pass, and one in which each partition of a topic loses its
// oldest segment.
func (h *history) measureRetention(f figures) (err error) {
	if f["pass s"], err = h.awaitRetention(); err != nil {
		return err
	}

	t := h.topics[h.shortens%len(h.topics)]
	lost := h.shortens/len(h.topics) + 1
	h.shortens++
	before := h.used()
	err = h.admin(func(ctx context.Context, adm *kadm.Client) error {
		kept := strconv.FormatInt(int64(t.Segments+1-lost)*t.Span.Milliseconds(), 10)
		_, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: &kept}}, t.Name)
		return err
	})
	if err != nil {
		return err
	}

	c, err := dial(h.broker.Addr)
	if err != nil {
		return err
	}
	defer c.Close()

	// A pass may be under way when the setting comes. Then the next one does the rest.
	for range 3 {
		seconds, err := h.awaitRetention()
		if err != nil {
			return err
		}
		f["deleting pass s"] += seconds

		starts, err := c.offsets(t.Name, t.Partitions, -2)
		if err != nil {
			return err
		}
		if slices.Min(starts) == t.Offset(lost) {
			used := h.usedSince(before)
			f["deleting CPU-s broker"] = used.broker
			f["deleting CPU-s Postgres"] = used.postgres
			return nil
		}
	}
	return fmt.Errorf("retention has not removed the oldest segments of %s", t.Name)
}

// measureLookUps asks partitions for the first time for the offset of a moment.
func (h *history) measureLookUps(f figures) error {
	const lookUps = 21
	c, err := dial(h.broker.Addr)
	if err != nil {
		return err
	}
	defer c.Close()

	h.store.latency.Store(0)
	before := h.used()
	gets := h.store.requests.gets.Load()
	var all latencies
	for i := range lookUps {
		t := h.topics[i%len(h.topics)]
		partition := int32(i / len(h.topics) % t.Partitions)
		want := t.Offset(t.Segments/2+rand.N(t.Segments/2-1)) + middleRecord

		asked := time.Now()
		found, err := c.offsetsOf(t.Name, []int32{partition}, t.Time(want))
		all = append(all, time.Since(asked))
		if err != nil || found[partition] != want {
			return errors.Join(err, fmt.Errorf("a look-up by time has found %v, not offset %d", found, want))
		}
	}

	f["look-up p50 ms"] = all.quantile(.5)
	f["look-up worst ms"] = all.quantile(1)
	f["look-up GETs"] = float64(h.store.requests.gets.Load()-gets) / lookUps
	f["look-up CPU-ms broker"] = 1000 * h.usedSince(before).broker / lookUps
	return nil
}

func checkpoints(h *history) (figures, error) {
	if h.whole == nil {
		if err := h.measureWholeCheckpoint(); err != nil {
			return nil, err
		}
	}

	// The last checkpoint has just ended, so the changes are made well before the next one.
	written := h.store.checkpoints.Load()
	bytes := h.store.checkpointBytes.Load()
	t := h.topics[int(written)%len(h.topics)]
	err := h.sql(fmt.Sprintf(`UPDATE remote_segment SET changed_at = clock_timestamp() WHERE segment_id IN
		(SELECT segment_id FROM remote_segment WHERE segment_id > '%s' ORDER BY segment_id LIMIT %d)`,
		uuid.UUID{byte(written) % 128}, 1+h.opt.partitions/lateEvery))
	if err := errors.Join(err, h.commit([]*aged.Topic{t}, int(written)+1)); err != nil {
		return nil, err
	}

	before := h.used()
	if err := h.awaitCheckpoint(written); err != nil {
		return nil, err
	}
	used := h.usedSince(before)
	percent := 100 / time.Minute.Seconds()
	f := figures{"MB a minute": float64(h.store.checkpointBytes.Load()-bytes) / 1e6,
		"% of a core broker": used.broker * percent, "% of a core Postgres": used.postgres * percent}
	maps.Copy(f, h.whole)
	return f, nil
}

// measureWholeCheckpoint measures the first checkpoint of the restored database. Its CPU includes
// the start of the broker.
func (h *history) measureWholeCheckpoint() error {
	if err := h.serve(noCheckpoints); err != nil {
		return err
	}
	if err := h.stop(); err != nil {
		return err
	}

	written := h.store.checkpoints.Load()
	bytes := h.store.checkpointBytes.Load()
	before := h.used()
	if err := h.serve(fastCheckpoints); err != nil {
		return err
	}
	if err := h.awaitCheckpoint(written); err != nil {
		return err
	}

	used := h.usedSince(before)
	h.whole = figures{"whole MB": float64(h.store.checkpointBytes.Load()-bytes) / 1e6,
		"whole and start CPU-s": used.broker + used.postgres}
	return nil
}

func fork(h *history) (figures, error) {
	if h.broker == nil {
		if err := h.serve(noCheckpoints); err != nil {
			return nil, err
		}
	}
	h.forks++
	name := fmt.Sprint("fork-", h.forks)
	shared := h.forked.Segments - 2 // whole segments of each partition
	at := time.UnixMilli(h.forked.Time(h.forked.Offset(shared) + middleRecord)).UTC().Format(time.RFC3339Nano)

	before := h.used()
	began := time.Now()
	commandCPU, err := h.varve("topic", "fork", h.forked.Name, name, "--at", at)
	if err != nil {
		return nil, err
	}
	forked := time.Now()
	if err := awaitRecord(h.broker.Addr, name, 0, 0); err != nil {
		return nil, err
	}

	first := time.Since(forked)
	used := h.usedSince(before)
	return figures{"GiB": float64(shared * forkPartitions), "command s": forked.Sub(began).Seconds(),
		"first record s later": first.Seconds(), "CPU-s command": commandCPU, "CPU-s broker": used.broker,
		"CPU-s Postgres": used.postgres}, nil
}
