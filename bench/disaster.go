package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"varve/internal/cli/pgserver"
)

var (
	disasterPartitions = flag.Int("disaster-partitions", 1000, "partitions in disaster")
	disasterRate       = flag.Int("disaster-mb", 10, "MB/s in disaster")
	disasterLoad       = flag.Duration("disaster-load", 10*time.Second, "least duration of the load in disaster")
)

const disasterTopic = "disaster"

func disasterOperation() operation {
	return operation{name: "disaster", run: disasters,
		about: fmt.Sprintf("Postgres and all disks are destroyed at %d MB/s over %d partitions", *disasterRate,
			*disasterPartitions),
		method: "Random records of 10 kB go to each partition in turn, with acks=all. Each run kills the brokers at " +
			"another moment of the shipping interval. `lost s` is from the acknowledgement of the oldest lost record " +
			"to the kill. `restore s` is `varve restore --disks-lost --wait 0` into a new Postgres, whose report " +
			"says which records are back.",
		shown: []string{"lost s", "acknowledged MB/s", "recovered MB", "restore s"}}
}

func disasters(o options, dir string, report func(figures)) error {
	const shippingInterval = 5 * time.Second
	for i := range o.pairs {
		own := filepath.Join(dir, fmt.Sprint(i))
		if err := os.Mkdir(own, 0o755); err != nil {
			return err
		}
		f, err := disaster(o.varve, own, *disasterLoad+shippingInterval*time.Duration(i)/time.Duration(o.pairs))
		if err := errors.Join(err, os.RemoveAll(own)); err != nil {
			return err
		}
		report(f)
	}
	return nil
}

func disaster(binary, dir string, load time.Duration) (_ figures, err error) {
	store, err := startFailingStore(dir, nil)
	if err != nil {
		return nil, err
	}
	defer store.stop()
	spare, err := pgserver.Start(context.Background(), pgserver.Options{Dir: filepath.Join(dir, "spare")})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, spare.Stop()) }()
	c, err := startVarveClusterOn(binary, dir, store.bucketURL(), "varve.backup.interval.ms: 5000\n", store.env()...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, c.end()) }()
	if err := c.createReplicated(disasterTopic, *disasterPartitions, nil); err != nil {
		return nil, err
	}
	acks, killed, err := c.produceAndKill(load)
	if err != nil {
		return nil, err
	}

	began := time.Now()
	ends, err := restoreEnds(binary, dir, spare.URL(), store)
	f := figures{"restore s": time.Since(began).Seconds(), "lost s": 0}
	for _, a := range acks {
		f["acknowledged MB/s"] += disasterRecord / 1e6 / load.Seconds()
		if a.offset < ends[a.partition] {
			f["recovered MB"] += disasterRecord / 1e6
		} else {
			f["lost s"] = max(f["lost s"], killed.Sub(a.at).Seconds())
		}
	}
	return f, err
}

// disasterRecord is the size of a value in bytes.
const disasterRecord = 10_000

type ackedRecord struct {
	partition int32
	offset    int64
	at        time.Time
}

// produceAndKill kills all brokers under a load that has lasted so long.
func (c *cluster) produceAndKill(load time.Duration) (_ []ackedRecord, killed time.Time, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return nil, killed, err
	}
	defer client.Close()

	var mu sync.Mutex
	var acks []ackedRecord
	note := func(r *kgo.Record, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			acks = append(acks, ackedRecord{r.Partition, r.Offset, time.Now()})
		}
	}
	pause := time.Second * disasterRecord / time.Duration(*disasterRate*1e6)
	for i, began := 0, time.Now(); time.Since(began) < load; i++ {
		time.Sleep(time.Until(began.Add(time.Duration(i) * pause)))
		r := &kgo.Record{Topic: disasterTopic, Partition: int32(i % *disasterPartitions),
			Value: make([]byte, disasterRecord)}
		_, _ = rand.Read(r.Value) // never fails
		client.TryProduce(context.Background(), r, note)
	}

	killed = time.Now()
	var kills errgroup.Group
	for _, n := range c.nodes {
		kills.Go(func() error { return n.down(n.kill) })
	}
	err = kills.Wait()
	mu.Lock()
	defer mu.Unlock()
	return acks, killed, err
}

// restoreEnds restores the cluster of store into an empty database, and returns where each partition ends.
func restoreEnds(binary, dir, pgURL string, store *slowStore) (map[int32]int64, error) {
	cmd := exec.Command(binary, "restore", "--disks-lost", "--wait", "0", "--format", "json", "--scratch-dir", dir,
		"--bucket", store.bucketURL(), "--metadata", pgURL)
	var said bytes.Buffer
	cmd.Env, cmd.Stderr = append(os.Environ(), store.env()...), &said
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("varve restore: %w: %s", err, said.Bytes()[max(0, said.Len()-1000):])
	}

	var report struct {
		Partitions []struct {
			Partition int32
			End       int64 `json:"end_offset"`
		}
	}
	err = json.Unmarshal(out, &report)
	ends := map[int32]int64{}
	for _, p := range report.Partitions {
		ends[p.Partition] = p.End
	}
	return ends, err
}
