package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Figures of the measure state-restore.
const (
	restoreFromDisk   = "from the local disk, MB/s"
	restoreFromBucket = "from the bucket, MB/s"
	restorePercent    = "bucket against disk, %"
)

const changelogPartitions = 4

func stateRestoreOperation() operation {
	return operation{name: "state-restore", about: "a changelog read from its start, as Kafka Streams restores it",
		run: measureStateRestore, shown: []string{restoreFromDisk, restoreFromBucket, restorePercent},
		method: fmt.Sprintf("Two compacted topics of %d partitions have a quarter of `-size` in distinct keys. One "+
			"stays on the disk, where the page cache has it. Only the slow store has the other, and the disk cache "+
			"is off. The broker restarts before each turn. The consumer is franz-go with `read_committed` and the "+
			"fetch sizes of Streams' restore consumer. It copies every record into a map; no RocksDB slows it down.",
			changelogPartitions)}
}

func measureStateRestore(o options, dir string, report func(figures)) (err error) {
	b, store, err := startVarveOnSlowStore(o.varve, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()

	r := &run{broker: b}
	var topics [2]*keyedTopic
	for i, settings := range [][]string{{"remote.storage.enable=false"},
		{"local.retention.bytes=0", "varve.upload.max.age.ms=5000"}} {
		if topics[i], err = r.newKeyedTopic(fmt.Sprint("changelog-", i), changelogPartitions, settings...); err != nil {
			return err
		}
		if err := topics[i].write(batchesOf(o.sizeMB*1e6/4/changelogPartitions), distinctKey); err != nil {
			return err
		}
	}
	if err := r.awaitOffset(topics[1].name, changelogPartitions, earliestLocal, topics[1].end); err != nil {
		return err
	}
	time.Sleep(settleTime) // for the pass over the last segments

	store.slow.Store(true)
	for pair := range o.pairs {
		var rates [2]float64
		for _, side := range []int{sideOf(2 * pair), sideOf(2*pair + 1)} {
			if rates[side], err = topics[side].restore(); err != nil {
				return err
			}
		}
		report(figures{restoreFromDisk: rates[0], restoreFromBucket: rates[1],
			restorePercent: 100 * rates[1] / rates[0]})
	}
	return nil
}

// restore returns the MB/s at which a consumer gets the state from a broker that has just started.
func (t *keyedTopic) restore() (float64, error) {
	if err := t.restart(); err != nil {
		return 0, err
	}
	if err := t.awaitOffset(t.name, t.partitions, -1, t.end); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()

	// Streams leaves the sizes at the defaults of Java's consumer.
	began := time.Now()
	client, err := kgo.NewClient(kgo.SeedBrokers(t.addr), kgo.ConsumeTopics(t.name),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxBytes(50<<20), kgo.FetchMaxPartitionBytes(1<<20), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return 0, err
	}
	defer client.Close()

	states := make([]map[string]string, t.partitions)
	for i := range states {
		states[i] = map[string]string{}
	}
	for missing := t.partitions; missing > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		for r := range fetches.RecordsAll() {
			states[r.Partition][string(r.Key)] = string(r.Value)
			if r.Offset == t.end-1 {
				missing--
			}
		}
	}
	took := time.Since(began)

	for i, state := range states {
		if int64(len(state)) != t.end {
			return 0, fmt.Errorf("%s-%d has %d keys of %d", t.name, i, len(state), t.end)
		}
	}
	return float64(t.produced) / 1e6 / took.Seconds(), nil
}
