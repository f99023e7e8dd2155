//go:build e2e && linux

package memory

import (
	"bytes"
	"context"
	"encoding/binary"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

var diskMiB = flag.Int("disk", 128, "MiB of the disk that the compacted topic has ten times")

const (
	stateTopic = "state"
	valueBytes = 500
	patience   = 15 * time.Minute
)

// TestACompactedTopicOfTenTimesTheDisk has one partition. Its keys fit neither the memory of a pass nor its share of
// the disk.
func TestACompactedTopicOfTenTimesTheDisk(t *testing.T) {
	testenv.All(t)
	disk := *diskMiB << 20
	s := startCluster(t, 1, testcluster.DefaultIntervals(), testcluster.SmallDisk(t, 1, disk))
	s.create(t, stateTopic, 1, map[string]*string{"cleanup.policy": new("compact")})
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()

	began := time.Now()
	measure := func(phase string) {
		t.Helper()
		peak := takePeakMiB(t, s.broker)
		t.Logf("%s in %v: peak RSS %d MiB", phase, time.Since(began).Round(time.Second), peak)
		if peak > limitMiB {
			t.Errorf("that is beyond the limit of %d MiB", limitMiB)
		}
		began = time.Now()
	}

	w := newStateWriter(ctx, t, s)
	for w.live*valueBytes < 10*disk {
		w.writeRound()
	}
	measure(fmt.Sprintf("%d records for %d live keys written", w.records, w.live))

	end := s.compactAll(t)
	measure(fmt.Sprintf("compacted, with %.0f passes and %.0f MiB rewritten in all,",
		s.broker.Metric(t, "varve_tier_compaction_passes_total"),
		s.broker.Metric(t, "varve_tier_compaction_written_bytes_total")/(1<<20)))

	s.broker.Stop(t)
	must(t, os.RemoveAll(s.cluster.LogDir(1)))
	s.broker.Start(t)
	w.wantEachKeyOnce(s.client(t, kgo.ConsumeTopics(stateTopic), kgo.KeepControlRecords(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted())), end)
	measure("read from an empty disk")
}

func (s *scene) client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.broker.Addr), kgo.DefaultProduceTopic(stateTopic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(100*time.Millisecond))...)
	must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

// compactAll returns the end of the topic, when a pass has come to there.
func (s *scene) compactAll(t *testing.T) (end int64) {
	sql := testpg.Connect(t, s.cluster.DatabaseURL())
	reach := func(setting, value, query string) {
		_, err := s.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: setting, Value: &value}}, stateTopic)
		must(t, err)
		testcluster.Eventually(t, patience, func() error {
			ends, err := s.admin.ListEndOffsets(t.Context(), stateTopic)
			must(t, err)
			end = ends[stateTopic][0].Offset
			if got := testpg.Value[int64](t, sql, query); got != end {
				return fmt.Errorf("%s: %d, want %d", query, got, end)
			}
			return nil
		})
	}
	reach("varve.upload.max.age.ms", "1", `SELECT coalesce(max(end_offset), 0) FROM remote_segment WHERE state = 1`)
	reach("min.cleanable.dirty.ratio", "0", `SELECT coalesce(max(clean_offset), 0) FROM compaction`)
	return end
}

// A stateWriter writes keys 0, 1, 2 and so on, and remembers what is committed.
type stateWriter struct {
	ctx                  context.Context
	t                    *testing.T
	plain, transactional *kgo.Client
	random               *rand.Rand

	last          []int // for each key, the number of its last record; 0: that is a tombstone
	records, live int
}

func newStateWriter(ctx context.Context, t *testing.T, s *scene) *stateWriter {
	return &stateWriter{ctx: ctx, t: t, random: rand.New(rand.NewPCG(testenv.Seed(t), 0)), plain: s.client(t),
		transactional: s.client(t, kgo.TransactionalID("writer"), kgo.TransactionTimeout(patience))}
}

// valueOf returns the incompressible value of the record with a number, which is nil for 0.
func valueOf(number int) []byte {
	if number == 0 {
		return nil
	}
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(number))
	value := make([]byte, valueBytes)
	_, _ = rand.NewChaCha8(seed).Read(value) // never fails
	return value
}

// writeRound adds keys. Then it changes some of all that there are: plainly, with a commit, and with an abort.
func (w *stateWriter) writeRound() {
	const newKeys, changes = 10_000, 500
	var records []*kgo.Record
	for range newKeys {
		w.last = append(w.last, 0)
		records = append(records, w.change(len(w.last)-1, false, true))
	}
	must(w.t, w.plain.ProduceSync(w.ctx, append(records, w.changeSome(changes, true)...)...).FirstErr())

	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		must(w.t, w.transactional.BeginTransaction())
		must(w.t, w.transactional.ProduceSync(w.ctx, w.changeSome(changes, end == kgo.TryCommit)...).FirstErr())
		must(w.t, w.transactional.EndTransaction(w.ctx, end))
	}
}

// changeSome returns n updates and deletions.
func (w *stateWriter) changeSome(n int, committed bool) (records []*kgo.Record) {
	for range n {
		records = append(records, w.change(w.random.IntN(len(w.last)), w.random.IntN(4) == 0, committed))
	}
	return records
}

func (w *stateWriter) change(key int, deletes, committed bool) *kgo.Record {
	w.records++
	number := w.records
	if deletes {
		number = 0
	}
	if committed {
		w.live += min(number, 1) - min(w.last[key], 1)
		w.last[key] = number
	}
	return &kgo.Record{Key: binary.BigEndian.AppendUint32(nil, uint32(key)), Value: valueOf(number)}
}

// wantEachKeyOnce reads up to end, and wants only the last record of each key. Tombstones stay for a day.
func (w *stateWriter) wantEachKeyOnce(reader *kgo.Client, end int64) {
	seen, count := make([]bool, len(w.last)), 0
	for next := int64(0); next < end; {
		fetches := reader.PollFetches(w.ctx)
		must(w.t, fetches.Err())
		for r := range fetches.RecordsAll() {
			next = r.Offset + 1
			if r.Attrs.IsControl() {
				continue
			}
			key := binary.BigEndian.Uint32(r.Key)
			if seen[key] || !bytes.Equal(r.Value, valueOf(w.last[key])) {
				w.t.Fatalf("offset %d is not the last record of key %d", r.Offset, key)
			}
			seen[key] = true
			count++
		}
	}
	if count != len(w.last) {
		w.t.Errorf("%d keys of %d were read", count, len(w.last))
	}
}
