package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"
)

// A sideLoad works on a topic in the bucket until ctx ends, and returns its bytes per second; 0: unknown.
type sideLoad func(ctx context.Context, history *tieredTopic) (float64, error)

// addHistory makes another topic, of about so many bytes, and waits until its sealed segments have left the disk.
func (t *tieredTopic) addHistory(bytes int64) error {
	h, err := newTieredTopic(t.deployment, "history", &sustainedLoad{partitions: 1, segmentMiB: 32, records: 1}, "")
	if t.history = h; err != nil {
		return err
	}
	if err := h.fill(func(int) int { return int(bytes) }); err != nil {
		return err
	}
	sealed := h.acked.Load() - int64(h.segmentMiB<<20/recordSize)
	return h.awaitOffset(h.name, 1, earliestLocal, sealed)
}

func replayHistory(ctx context.Context, h *tieredTopic) (float64, error) {
	const bytesPerSecond = 100e6
	end, err := h.uploaded()
	if err != nil {
		return 0, err
	}
	f, err := newFetcher(h.addr, h.name, []int64{0})
	if err != nil {
		return 0, err
	}
	defer f.c.Close()
	f.maxBytes, f.partitionMaxBytes = 50<<20, 1<<20 // the defaults of Java's consumer
	start := time.Now()
	for err == nil && ctx.Err() == nil {
		if _, err = f.poll(500 * time.Millisecond); f.next[0] >= end {
			f.next[0] = 0
		}
		time.Sleep(time.Duration(f.bytes)*(time.Second/bytesPerSecond) - time.Since(start))
	}
	return float64(f.bytes) / time.Since(start).Seconds(), err
}

// eraseHistory starts an erasure, which the broker continues after ctx.
func eraseHistory(ctx context.Context, h *tieredTopic) (float64, error) {
	h.erased++
	out, err := exec.CommandContext(ctx, h.binary, "topic", "erase", h.name, "--key", jsonKey(h.erased),
		"--no-confirm", "--brokers", h.addr).CombinedOutput()
	if ctx.Err() != nil {
		return 0, nil
	}
	return 0, errors.Join(err, fmt.Errorf("the erasure has ended before the turn: %s", out))
}
