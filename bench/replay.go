package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"varve/internal/test/testwait"
)

const replaySegmentBytes = 128 << 20

// fillReplay is fillBucket for a topic with half of r.size.
func (r *run) fillReplay(topic string, partitions int) (tiered int64, err error) {
	each := max(1<<20, r.size/2/int64(partitions))
	segments := (each + replaySegmentBytes - 1) / replaySegmentBytes
	return r.fillBucket(topic, partitions, each/segments, newBatch(smallBatch), each)
}

// coldReader returns a consumer of a topic that is in the bucket up to the offset end. It restarts
// the broker, so that nothing is cached however much memory that has.
func (d *deployment) coldReader(partitions int) (f *fetcher, end int64, err error) {
	d.store.slow.Store(false)
	defer d.store.slow.Store(true)
	topic := fmt.Sprint("replay-", partitions)
	if end = d.store.tiered[topic]; end == 0 {
		if end, err = d.fillReplay(topic, partitions); err != nil {
			return nil, 0, err
		}
		d.store.tiered[topic] = end
	}

	if err := d.restart(); err != nil {
		return nil, 0, err
	}
	if f, err = newFetcher(d.addr, topic, make([]int64, partitions)); err != nil {
		return nil, 0, err
	}
	f.maxBytes, f.partitionMaxBytes = 50<<20, 1<<20 // the defaults of Java's consumer
	err = testwait.Retry(time.Minute, 10*time.Millisecond, func() error {
		_, err := f.c.offsets(topic, partitions, -1)
		return err
	})
	if err != nil {
		f.c.Close()
	}
	return f, end, err
}

func replayTurn(partitions int) turnFunc {
	return func(d *deployment) (figures, error) {
		reader, end, err := d.coldReader(partitions)
		if err != nil {
			return nil, err
		}
		defer reader.c.Close()

		d.store.requests.Store(0)
		s := begin(d.pid)
		err = reader.readTo(slices.Repeat([]int64{end}, partitions))
		wall, _ := s.end()
		f := s.rates(int(end) * partitions)
		f[mbPerSecond] = float64(reader.bytes) / 1e6 / wall
		f["requests per GiB"] = float64(d.store.requests.Load()) / float64(reader.bytes) * (1 << 30)
		return f, err
	}
}

// seekTurn reads twice from each segment: near its end to load the index, and then, timed, in its
// first half. It moves backwards, so that no read-ahead has the records.
func seekTurn(d *deployment) (figures, error) {
	reader, end, err := d.coldReader(1)
	if err != nil {
		return nil, err
	}
	defer reader.c.Close()
	seek := func(offset int64) (time.Duration, error) {
		time.Sleep(storeDelay) // for what the last read has set off
		reader.next[0] = offset
		began := time.Now()
		err := reader.readTo([]int64{offset + 1})
		return time.Since(began), err
	}

	var l latencies
	records := end / ((d.size/2 + replaySegmentBytes - 1) / replaySegmentBytes) // of a segment
	s := begin(d.pid)
	for base := end - records; base >= 0; base -= records {
		if _, err := seek(base + records*9/10); err != nil {
			return nil, err
		}
		took, err := seek(base + rand.N(records/2))
		if err != nil {
			return nil, err
		}
		l = append(l, took)
	}
	return s.rates(2 * len(l)).with(l), nil
}

// The sides of the measure replay-bucket.
const fromBucket, throughBroker, storeAlone = "--bucket", "broker", "store"

func bucketReplayMeasure() measure {
	return operation{name: "replay-bucket", about: "replay of 8 partitions", run: measureBucketReplay,
		shown: []string{mbPerSecond, cpuPerGB}, sides: []string{fromBucket, throughBroker, storeAlone}}.measure()
}

func measureBucketReplay(o options, dir string, report func(figures)) (err error) {
	const partitions = 8
	b, store, err := startVarveOnSlowStore(o.varve, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.stop()) }()
	r := &run{broker: b, size: o.sizeMB * 1e6}
	sealed, err := r.fillReplay("history", partitions)
	if err != nil {
		return err
	}
	end := sealed + smallBatch // the batch that has sealed the last segment

	// turn restarts the broker, which empties its caches and brings the metadata in the bucket up to date.
	turn := func(f figures, side, source string) error {
		store.slow.Store(false)
		if err := b.restart(); err != nil {
			return err
		}
		if err := r.awaitOffset("history", partitions, -1, end); err != nil {
			return err
		}
		store.slow.Store(true)

		env := append([]string{"BINARY=" + o.varve, "ADDRESS=" + b.addr, "BUCKET=" + store.bucketURL()}, b.env...)
		var printed byteCounter
		s := begin(b.pid)
		wall, cpu, err := timeCommand(`"$BINARY" topic consume history -o :end -f text `+source, env, &printed)
		if err != nil {
			return err
		}
		_, brokerCPU := s.end()
		if want := end * partitions * (recordSize + 1); int64(printed) != want {
			return fmt.Errorf("%s has printed %d bytes, not %d", source, printed, want)
		}
		f[sideFigure(side, mbPerSecond)] = float64(printed) / 1e6 / wall
		f[sideFigure(side, cpuPerGB)] = (cpu + brokerCPU) / float64(printed) * 1e9
		return nil
	}

	sides := [2][2]string{{throughBroker, `--brokers "$ADDRESS"`}, {fromBucket, `--bucket "$BUCKET"`}}
	for pair := range o.pairs {
		f := figures{}
		for i := range sides {
			side := sides[sideOf(2*pair+i)]
			err = errors.Join(err, turn(f, side[0], side[1]))
		}
		rate, _, failed := store.probe(16, probeBytes, time.Second)
		if failed == nil {
			f[sideFigure(storeAlone, mbPerSecond)] = rate / 1e6
		}
		report(f)
		if err := errors.Join(err, failed); err != nil {
			return err
		}
	}
	return nil
}

// A byteCounter counts what is written to it.
type byteCounter int64

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}
