package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/test/testwait"
	"varve/metadata"
	"varve/tiering"
)

// Figures of the measure amplification.
const (
	withDistinctKeys = "distinct keys"
	withUpdates      = "steady updates"
	withEagerUpdates = "eager settings"
	eagerBound       = "eager settings, the most that the budget allows"
)

const (
	// keyedBatch is the number of records in a batch for a compacted topic.
	keyedBatch = 16
	// updateSteps is in how many bursts a load writes.
	updateSteps = 32
	// settleTime is after how long without a request for a segment no more passes are expected.
	settleTime = 4 * time.Second
)

func amplificationOperation() operation {
	return operation{name: "amplification", about: "segment bytes uploaded for each byte produced to a compacted topic",
		run: measureAmplification, shown: []string{withDistinctKeys, withUpdates, withEagerUpdates, eagerBound},
		method: fmt.Sprintf("Each load writes random values of 1 KiB to one partition, in %d bursts that are a "+
			"fifth of `-length` apart. Segments are sealed after a second. *Distinct keys* and *steady updates* "+
			"write an eighth of `-size`, the updates at random to a state of an eighth of that, whose first upload "+
			"is not counted. *Eager settings* are a dirty ratio of 0.01 and a maximum lag of 1 s; that load writes "+
			"the same state, and then as much again in updates. Bytes are those of PUTs of segments and their "+
			"indexes, without merges and tails.",
			updateSteps)}
}

// segmentTraffic counts what a broker sends to the bucket. It is safe for concurrent use.
type segmentTraffic struct {
	mu       sync.Mutex
	uploaded map[metadata.TopicID]int64 // bytes
	last     time.Time                  // of any request for a segment
}

func (s *segmentTraffic) note(r *http.Request) {
	row, _, ok := tiering.ParseKey(strings.TrimPrefix(r.URL.Path, "/varve/"))
	if !ok {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = time.Now()
	if r.Method != http.MethodPut {
		return
	}

	// A body may be signed in chunks.
	bytes, err := strconv.ParseInt(r.Header.Get("X-Amz-Decoded-Content-Length"), 10, 64)
	if err != nil {
		bytes = r.ContentLength
	}
	s.uploaded[row.TopicPartition.TopicID] += bytes
}

// settled waits for the end of all passes, and returns the bytes that were uploaded for a topic.
func (s *segmentTraffic) settled(topic metadata.TopicID) (bytes int64, _ error) {
	err := testwait.Retry(historyPatience, 100*time.Millisecond, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		bytes = s.uploaded[topic]
		if time.Since(s.last) < settleTime {
			return errors.New("compaction does not end")
		}
		return nil
	})
	return bytes, err
}

// A keyedTopic is a compacted topic whose partitions all get the same keys.
type keyedTopic struct {
	*run
	name       string
	partitions int
	id         metadata.TopicID
	end        int64 // offset, of each partition
	produced   int64 // bytes of batches
}

// newKeyedTopic makes a topic with settings such as name=value.
func (r *run) newKeyedTopic(name string, partitions int, settings ...string) (*keyedTopic, error) {
	configs := map[string]*string{"cleanup.policy": text("compact")}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		configs[name] = &value
	}
	if err := createTopic(r.addr, name, partitions, configs); err != nil {
		return nil, err
	}

	client, err := kgo.NewClient(kgo.SeedBrokers(r.addr))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(context.Background(), name)
	return &keyedTopic{run: r, name: name, partitions: partitions, id: metadata.TopicID(topics[name].ID)}, err
}

// write sends so many batches to each partition. key returns the key of the record at an offset.
func (t *keyedTopic) write(batches int64, key func(offset int64) int64) error {
	random, value := rand.NewChaCha8([32]byte{byte(t.end)}), make([]byte, recordSize)
	err := pipeline(t.addr, 64, int(batches)*t.partitions, func(i int) []byte {
		offset := t.end + int64(i/t.partitions)*keyedBatch
		batch := buildKeyedBatch(keyedBatch, nil, func() (_, _ []byte) {
			_, _ = random.Read(value) // never fails
			name := fmt.Appendf(nil, "key-%012d", key(offset))
			offset++
			return name, value
		})
		t.produced += int64(len(batch))
		return produceFrame(t.name, int32(i%t.partitions), batch)
	}, nil)
	t.end += batches * keyedBatch
	return err
}

func distinctKey(offset int64) int64 { return offset }

// batchesOf returns how many batches have about so many bytes.
func batchesOf(bytes int64) int64 { return max(bytes/(keyedBatch*recordSize), 1) }

// A keyedLoad writes a state, and then bursts of records.
type keyedLoad struct {
	figure       string
	settings     []string
	state, burst int64 // batches
	countsState  bool
}

// amplification runs l, and returns the bytes that were uploaded and produced.
func (l keyedLoad) amplification(t *keyedTopic, traffic *segmentTraffic) (uploaded, produced int64, err error) {
	settle := func() (int64, error) {
		if err := t.awaitOffset(t.name, 1, latestTiered, t.end-1); err != nil {
			return 0, err
		}
		return traffic.settled(t.id)
	}

	// Every load waits here, or one would keep the others from settling.
	if err := t.write(l.state, distinctKey); err != nil {
		return 0, 0, err
	}
	uploadedBefore, err := settle()
	if err != nil {
		return 0, 0, err
	}
	producedBefore := t.produced
	if l.countsState {
		uploadedBefore, producedBefore = 0, 0
	}
	time.Sleep(time.Second) // for the others to notice the quiet

	key, random := distinctKey, rand.New(rand.NewPCG(1, 2))
	if l.figure != withDistinctKeys {
		key = func(int64) int64 { return random.Int64N(l.state * keyedBatch) }
	}
	for range updateSteps {
		if err := t.write(l.burst, key); err != nil {
			return 0, 0, err
		}
		time.Sleep(t.length / 5)
	}
	uploaded, err = settle()
	return uploaded - uploadedBefore, t.produced - producedBefore, err
}

func measureAmplification(o options, dir string, report func(figures)) (err error) {
	traffic := &segmentTraffic{uploaded: map[metadata.TopicID]int64{}}
	store := newSlowStore()
	store.observe = traffic.note
	defer store.proxy.Close()
	b, err := startVarveOnMinIOAt(o.varve, dir, store.serve, "varve.tier.merge.max.bytes.per.second=0")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()

	r := &run{broker: b, size: o.sizeMB * 1e6, length: o.length}
	for n := range o.pairs {
		f, err := r.amplifications(n, traffic)
		if err != nil {
			return err
		}
		report(f)
	}
	return nil
}

// amplifications runs all loads side by side, in the topics of run n.
func (r *run) amplifications(n int, traffic *segmentTraffic) (figures, error) {
	total, state := r.size/8, r.size/64
	loads := []keyedLoad{
		{figure: withDistinctKeys, state: 1, burst: batchesOf(total / updateSteps), countsState: true},
		{figure: withUpdates, state: batchesOf(state), burst: batchesOf(total / updateSteps)},
		{figure: withEagerUpdates, state: batchesOf(state), burst: batchesOf(state / updateSteps), countsState: true,
			settings: []string{"min.cleanable.dirty.ratio=0.01", "max.compaction.lag.ms=1000"}},
	}

	uploaded, produced := make([]int64, len(loads)), make([]int64, len(loads))
	var group errgroup.Group
	for i, l := range loads {
		group.Go(func() error {
			t, err := r.newKeyedTopic(fmt.Sprint("keyed-", n, "-", i), 1,
				append(l.settings, "varve.upload.max.age.ms=1000")...)
			if err == nil {
				uploaded[i], produced[i], err = l.amplification(t, traffic)
			}
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}

	f := figures{}
	for i, l := range loads {
		if uploaded[i] < produced[i] {
			return nil, fmt.Errorf("%s: the store has seen %d bytes of %d", l.figure, uploaded[i], produced[i])
		}
		f[l.figure] = float64(uploaded[i]) / float64(produced[i])
	}

	// The upload itself, four bytes for each of its bytes, and a day's allowance.
	const dailyBytes = 64 << 20
	f[eagerBound] = 5 + float64(state+dailyBytes)/float64(produced[len(loads)-1])
	return f, nil
}
