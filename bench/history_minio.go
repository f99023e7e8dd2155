package main

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"varve/internal/test/testwait"
)

// Timestamps with a special meaning in ListOffsets.
const earliestLocal, latestTiered = -4, -5

// fillBucket writes total bytes of batches to each partition of a new topic, and waits until the
// sealed segments are only in the bucket. It returns the offset at which they end.
func (r *run) fillBucket(topic string, partitions int, segmentBytes int64, batch []byte,
	total int64) (tiered int64, err error) {
	configs := map[string]*string{"local.retention.bytes": text("1"), "retention.ms": text("-1"),
		"segment.bytes": text(fmt.Sprint(segmentBytes))}
	if err := createTopic(r.addr, topic, partitions, configs); err != nil {
		return 0, err
	}

	// A batch that does not fit any more seals the segment. So one more is written.
	perSegment := segmentBytes / int64(len(batch))
	batches := max(1, total/segmentBytes) * perSegment
	frames := alone(r.addr, partitions)[0].frames(topic, batch)
	each := int(batches) + 1
	if err := pipeline(r.addr, 100, each*partitions, func(i int) []byte { return frames[i/each] }, nil); err != nil {
		return 0, err
	}

	c, err := dial(r.addr)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	end, err := c.offsets(topic, 1, -1)
	if err != nil {
		return 0, err
	}
	tiered = end[0] / (batches + 1) * batches
	return tiered, r.awaitOffset(topic, partitions, earliestLocal, tiered)
}

// awaitOffset waits until ListOffsets gives at least want for each partition.
func (r *run) awaitOffset(topic string, partitions int, timestamp, want int64) error {
	c, err := dial(r.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	return testwait.Retry(historyPatience, 50*time.Millisecond, func() error {
		got, err := c.offsets(topic, partitions, timestamp)
		if err == nil && slices.Min(got) < want {
			err = fmt.Errorf("%s has offset %d at timestamp %d, not %d", topic, slices.Min(got), timestamp, want)
		}
		return err
	})
}

func verify(r *run) (figures, error) {
	const segmentBytes = 128 << 20
	batch := newBatch(smallBatch)
	tiered, err := r.fillBucket("history", 1, segmentBytes, batch, r.size/2)
	if err != nil {
		return nil, err
	}

	command := []string{"tier", "verify", "history", "--config", filepath.Join(r.dir, "varve.properties")}
	s := begin(family(os.Getpid())[1:]...)
	cpu, err := runVarve(r.binary, r.env, append(command, "--max-rate", "0")...)
	if err != nil {
		return nil, err
	}
	wall, others := s.end()
	mb := float64(tiered/smallBatch) * float64(len(batch)) / 1e6
	f := figures{"MB/s": mb / wall, "MB per CPU-s of verify": mb / cpu,
		"MB per CPU-s with MinIO, Postgres and broker": mb / (cpu + others)}

	latency, err := r.produceBeside(command, "verifying")
	maps.Copy(f, latency)
	return f, err
}

// produceBeside produces while a sub-command of varve runs in every other turn, and compares the
// turns. The figures call the command's turns by the name work.
func (r *run) produceBeside(command []string, work string) (figures, error) {
	if err := createTopic(r.addr, "bench", 8, map[string]*string{"remote.storage.enable": text("false")}); err != nil {
		return nil, err
	}
	cmd := exec.Command(r.binary, command...)
	cmd.Env = append(os.Environ(), r.env...)
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	// The producers warm up while the command starts: what is measured is its steady work.
	batch := newBatch(smallBatch)
	_, warmErr := paced(alone(r.addr, 8), "bench", 10e6, batch, time.Second)

	turns := 2 * max(1, int(r.length/shortTurn))
	start := time.Now().Add(connectTime)
	var g errgroup.Group
	g.Go(func() error { return suspendInQuietTurns(cmd.Process, start, turns) })
	requests, err := pacedFrom(start, alone(r.addr, 8), "bench", 10e6, batch, time.Duration(turns)*shortTurn)
	err = errors.Join(warmErr, err, g.Wait())

	_ = cmd.Process.Kill() // its state tells whether it still ran
	_ = cmd.Wait()
	if cmd.ProcessState.Exited() {
		err = errors.Join(err, errors.New("the command has ended before the turns: raise -size, or lower -length"))
	}
	if err != nil {
		return nil, err
	}
	return compareTurns(requests, turns, work), nil
}

// suspendInQuietTurns stops a process when a quiet turn begins, and lets it go on in the others.
func suspendInQuietTurns(process *os.Process, start time.Time, turns int) error {
	signals := [...]os.Signal{quiet: syscall.SIGSTOP, disturbed: syscall.SIGCONT}
	for turn := range turns {
		time.Sleep(time.Until(start.Add(time.Duration(turn) * shortTurn)))
		if err := process.Signal(signals[sideOf(turn)]); err != nil {
			return err
		}
	}
	return nil
}

func requests(r *run) (figures, error) {
	const segmentBytes, gib = 1 << 30, 1 << 30
	batch := newBatch(bigBatch)
	tiered, err := r.fillBucket("history", 1, segmentBytes, batch, r.size)
	if err != nil {
		return nil, err
	}
	size := float64(tiered/bigBatch) * float64(len(batch)) / gib
	f := figures{"PUT per GiB up": float64(r.requests.puts.Load()) / size,
		"GET per GiB up": float64(r.requests.gets.Swap(0)) / size}

	if err := awaitRecord(r.addr, "history", 0, rand.N(tiered)); err != nil {
		return nil, err
	}
	f["GET for the first record"] = float64(r.requests.gets.Swap(0))

	// The broker shares its memory among readers, and forgets the first one after some seconds.
	time.Sleep(forgetReader)
	reader, err := newFetcher(r.addr, "history", []int64{0})
	if err != nil {
		return nil, err
	}
	defer reader.c.Close()
	s := begin(r.pid)
	if err := reader.readTo([]int64{tiered}); err != nil {
		return nil, err
	}

	_, cpu := s.end()
	f["GET per GiB down"] = float64(r.requests.gets.Load()) / size
	f["broker CPU-s per GiB down"] = cpu / size
	return f, nil
}

// forgetReader is how long after its last fetch the broker has forgotten a reader of the bucket.
const forgetReader = 6 * time.Second
