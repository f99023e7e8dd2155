package rebuild_test

import (
	"context"
	"errors"
	"testing"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// rebuild returns the offsets that the log of busy has got. It ends its fill with result.
func (k *takeover) rebuild(result error) (end rebuilt.End, offsets []int64) {
	k.t.Helper()
	end, err := k.Rebuild(k.t.Context(), partition(busy), func(tail rebuilt.Tail) error {
		for batches, err := range tail.Batches {
			k.must(err)
			for b, rest, err := record.Split(batches); err == nil; b, rest, err = record.Split(rest) {
				offsets = append(offsets, b.BaseOffset())
			}
		}
		return result
	})
	k.must(err)
	return end, offsets
}

// onlyBusy keeps the other partitions from waiting for replicas that never ask.
func (k *takeover) onlyBusy(change func(*metadata.Partition)) {
	k.elect(func(p *metadata.Partition) {
		if p.Partition != busy {
			p.Leader = metadata.NoBroker
		}
		change(p)
	})
}

func (k *takeover) segmentsOfBusy() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.live[partition(busy)])
}

// The second call is that of a replica which has lost the first log.
func TestATailGoesIntoTheLogEachTime(t *testing.T) {
	k := newTakeover(t)
	k.onlyBusy(func(*metadata.Partition) {})
	for range 2 {
		end, offsets := k.rebuild(nil)
		if !end.Filled || end.Offset != busyRecords || *end.Final != busyRecords-1 || len(offsets) != busyRecords {
			t.Errorf("the end is %+v, after the offsets %v", end, offsets)
		}
	}
	if n := k.segmentsOfBusy(); n != 0 {
		t.Errorf("%d segments, want none", n)
	}
}

func TestATailBecomesSegmentsUnlessALogCanKeepIt(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*takeover) (result error){
		"the disk is full": func(k *takeover) error {
			k.onlyBusy(func(*metadata.Partition) {})
			return errors.New("no space left")
		},
		"markers may be lost": func(k *takeover) error {
			k.onlyBusy(func(p *metadata.Partition) { p.BucketInSync = false })
			return nil
		},
		"it falls short": func(k *takeover) error {
			k.onlyBusy(func(p *metadata.Partition) { p.BucketInSync = false })
			k.finals[partition(busy)] = busyRecords + 1
			return nil
		},
		"compacted segments are missing": func(k *takeover) error {
			k.onlyBusy(func(p *metadata.Partition) { p.CompactedOffset = 5 })
			return nil
		},
		"it is of an earlier incarnation": func(k *takeover) error {
			k.onlyBusy(func(*metadata.Partition) {})
			k.Config.Owner.Restore = [16]byte{1}
			k.Config.Incarnations = rankByFirstByte
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := newTakeover(t)
			end, _ := k.rebuild(prepare(k))
			if end.Filled || end.Offset != busyRecords || k.segmentsOfBusy() != 1 {
				t.Errorf("the end is %+v, with %d segments", end, k.segmentsOfBusy())
			}
		})
	}
}

func rankByFirstByte(context.Context) (func(uuid.UUID) (int, bool), error) {
	return func(incarnation uuid.UUID) (int, bool) { return int(incarnation[0]), true }, nil
}
