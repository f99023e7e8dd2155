package scenario

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
)

// The topics of a replicatedHistory. Only transfers has two partitions.
const (
	plainTopic     = "plain"
	transfersTopic = "transfers"
	compactedTopic = "compacted"
	erasedTopic    = "erased"
)

var replicatedTopics = []string{plainTopic, transfersTopic, compactedTopic, erasedTopic}

type topicPartition struct {
	topic     string
	partition int32
}

// A sourceObject is in the source's bucket from one step on, and before another.
type sourceObject struct {
	key              string
	data             []byte
	created, deleted int
}

// A sourceRecord is one that the source has acknowledged.
type sourceRecord struct {
	*kgo.Record
	transaction int // from 1 on; 0: none
	isAborted   bool
}

// A replicatedHistory is all that a cluster has written, and what its bucket had after each step.
type replicatedHistory struct {
	ids     map[string]uuid.UUID
	records map[topicPartition][]sourceRecord
	objects []*sourceObject // in the order of their creation
	steps   int
	// erasedAt is the step by which the erasure had ended. Later backups know of it.
	erasedAt int
}

// A historyWriter makes a replicatedHistory.
type historyWriter struct {
	*manualCluster
	replicatedHistory
	random       *rand.Rand
	producer     *kgo.Client
	current      map[string]*sourceObject
	transactions int
}

func writeHistory(t *testing.T, seed uint64) *replicatedHistory {
	built := testcluster.New(t, inprocess.Run(inprocess.NoDeleteGrace), testcluster.ManualJobs(),
		testcluster.Settings(keepRecords, "varve.upload.max.age.ms=1", "remote.log.manager.task.interval.ms=1",
			"log.retention.check.interval.ms=1", "log.segment.delete.delay.ms=0"))
	w := &historyWriter{manualCluster: newManualCluster(t, built), random: rand.New(rand.NewPCG(seed, 0)),
		current: map[string]*sourceObject{}}
	w.producer = w.newClient(kgo.TransactionalID("transfers"))
	w.createTopics()

	const rounds = 24
	for round := range rounds {
		w.writeRound(round < rounds/2)
		w.step("tail", "tail-report")
		if w.random.IntN(2) == 0 {
			w.step("upload")
		}
		if w.random.IntN(3) == 0 {
			w.step("backup")
		}
		if round%5 == 4 {
			w.compactAndSweep()
		}
		if round == rounds/2 {
			w.erase()
		}
	}

	w.producer.Close()
	w.client.Close()
	built.StopAll(t)
	return &w.replicatedHistory
}

func (w *historyWriter) createTopics() {
	w.ids = map[string]uuid.UUID{}
	w.records = map[topicPartition][]sourceRecord{}
	for _, name := range replicatedTopics {
		partitions, settings := int32(1), map[string]*string{}
		switch name {
		case transfersTopic:
			partitions = 2
		case compactedTopic:
			settings = map[string]*string{"cleanup.policy": new("compact"), "min.cleanable.dirty.ratio": new("0"),
				"delete.retention.ms": new("0")}
		}
		created, err := kadm.NewClient(w.client).CreateTopic(w.t.Context(), partitions, 1, settings, name)
		check(w.t, err)
		w.ids[name] = uuid.UUID(created.ID)
	}
	w.awaitLeaders(replicatedTopics...)
	eventually(w.t, func() error { return w.built.Broker(1).Jobs.RunOnce("backup") })
	w.step()
}

func (w *historyWriter) write(client *kgo.Client, at topicPartition, key string, as sourceRecord) {
	as.Record = &kgo.Record{Topic: at.topic, Partition: at.partition, Key: []byte(key),
		Value: fmt.Appendf(nil, "%x", w.random.Uint64())}
	if at.topic == compactedTopic && w.random.IntN(4) == 0 {
		as.Value = nil
	}
	check(w.t, client.ProduceSync(w.t.Context(), as.Record).FirstErr())
	w.records[at] = append(w.records[at], as)
}

func (w *historyWriter) writeRound(withErasedKey bool) {
	w.write(w.client, topicPartition{plainTopic, 0}, "key", sourceRecord{})
	w.write(w.client, topicPartition{erasedTopic, 0}, "kept", sourceRecord{})
	if withErasedKey {
		w.write(w.client, topicPartition{erasedTopic, 0}, forgotten, sourceRecord{})
	}
	for range 2 {
		w.write(w.client, topicPartition{compactedTopic, 0}, fmt.Sprint("key-", w.random.IntN(4)), sourceRecord{})
	}

	w.transactions++
	as := sourceRecord{transaction: w.transactions, isAborted: w.random.IntN(3) == 0}
	check(w.t, w.producer.BeginTransaction())
	w.write(w.producer, topicPartition{transfersTopic, 0}, "debit", as)
	if w.random.IntN(3) == 0 {
		w.step("tail")
	}
	w.write(w.producer, topicPartition{transfersTopic, 1}, "credit", as)
	mustEnd(w.t, w.producer, kgo.TransactionEndTry(!as.isAborted))

	eventually(w.t, func() error {
		stable, err := kadm.NewClient(w.client).ListCommittedOffsets(w.t.Context(), transfersTopic)
		for _, p := range stable[transfersTopic] {
			if p.Offset < 2*int64(w.transactions) {
				return errors.New("a marker is not written")
			}
		}
		return err
	})
}

func (w *historyWriter) ageDoomed(by string) {
	w.sql.Exec(w.t, `UPDATE remote_segment SET changed_at = changed_at - $1::interval WHERE state = 2`, by)
}

func (w *historyWriter) compactAndSweep() {
	w.step("upload", "compaction", "compact-small")
	w.step("tail-sweep", "backup")
	w.ageDoomed("2 days")
	w.step("tail-sweep", "sweep")
}

func (w *historyWriter) erase() {
	p := testcli.StartProgram(w.t, words("topic erase "+erasedTopic, "--key", forgotten, "--config",
		w.built.ConfigFile(1))...)
	eventually(w.t, func() error {
		w.ageDoomed("5 minutes")
		w.step("erase-poll", "erase", "upload", "tail", "tail-report", "sweep")
		select {
		case <-p.Done:
			return nil
		default:
			return fmt.Errorf("the erasure goes on:\n%s", p.Said())
		}
	})
	if p.Err != nil {
		w.t.Fatalf("%v\n%s", p.Err, p.Said())
	}
	w.erasedAt = w.steps
	w.step("backup")
}

// step runs jobs, and notes what has changed in the bucket. Without a change it does not count.
func (w *historyWriter) step(jobs ...string) {
	w.work(jobs...)

	seen, changed := map[string]bool{}, false
	dir := w.built.BucketDir()
	check(w.t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		key := strings.TrimPrefix(path, dir+"/")
		if err != nil || entry.IsDir() || strings.HasPrefix(entry.Name(), ".") && strings.Contains(key, "/") {
			return nil // it has just gone, or is being written
		}
		seen[key] = true
		if w.current[key] != nil {
			return nil
		}
		if data, err := os.ReadFile(path); err == nil {
			w.current[key] = &sourceObject{key: key, data: data, created: w.steps, deleted: math.MaxInt32}
			w.objects = append(w.objects, w.current[key])
			changed = true
		}
		return nil
	}))

	for key, o := range w.current {
		if !seen[key] {
			o.deleted = w.steps
			delete(w.current, key)
			changed = true
		}
	}
	if changed {
		w.steps++
	}
}
