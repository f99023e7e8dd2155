package replay_test

import (
	"bytes"
	"context"
	"flag"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"varve/internal/base/spill"
	"varve/internal/test/testenv"
	"varve/metadata"
	"varve/tiering/internal/replay"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tail"
)

var objects = flag.Int("objects", 700, "of TestManySlices, with 333 slices each; three brokers write 43200 in an hour")

// TestManySlices recovers more slices than are in memory at a time, and reads each object once for that.
func TestManySlices(t *testing.T) {
	testenv.All(t)
	const brokers, led = 3, 333
	r := newRig(t)
	for i := range *objects {
		all := slices.Repeat([]tail.Slice{sliceOf(0, first, int64(i/brokers), "a")}, led)
		for k := range all {
			all[k].Partition = int32(k*brokers + i%brokers)
		}
		r.put(bytes.Clone, all...)
	}

	ctx := t.Context()
	x, err := replay.ReadIndex(ctx, replay.Config{Bucket: r, Spill: spill.InDir(t.TempDir(), nil),
		Rank: func(uuid.UUID) (int, bool) { return 0, true }})
	r.must(err)
	var targets []*replay.Target
	for i := range int32(brokers * led) {
		tp := metadata.TopicPartition{TopicID: topicID, Partition: i}
		targets = append(targets, &replay.Target{TopicPartition: tp, Topic: "t"})
	}
	var records atomic.Int64
	r.must(x.Replay(ctx, targets, replay.Options{Dir: t.TempDir(),
		Publish: func(_ context.Context, _ *replay.Target, b *segment.Built) error {
			records.Add(b.Segment.EndOffset - b.Segment.BaseOffset)
			return nil
		}}))

	var memory runtime.MemStats // Sys never falls
	runtime.ReadMemStats(&memory)
	t.Logf("%d records, %d GETs, %d MiB", records.Load(), r.gets.Load(), memory.Sys>>20)
	if int(records.Load()) != *objects*led || int(r.gets.Load()) != 2**objects || memory.Sys > 512<<20 {
		t.Fail()
	}
}
