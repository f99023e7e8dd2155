package kafkaops

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"varve/commitlog/record"
)

const (
	markerSlack   = 5 * time.Second // by which a log's markers may be out of order
	maxAlignBytes = 256 << 20       // of one partition
)

var errAlignLimit = errors.New("its transactions near the end take over 256 MiB")

// A LogCut is the offsets [Start, End) of a partition.
type LogCut struct {
	PartitionInfo
	Start, End int64
}

// A commitID is the same for all markers of a transaction.
type commitID struct {
	producer int64
	epoch    int16
	time     int64 // ms
}

// A markerScan has the commit markers of the offsets [from, to) around a cut.
type markerScan struct {
	*LogCut
	from, to, logEnd int64
	offsets          map[commitID]int64
	oldest, newest   int64 // ms
	bytes            int
}

// AlignCuts lowers the ends of cuts until no transaction has a commit marker inside one and behind another. After an
// error, some may be left. leaders must send each request to the broker itself.
func AlignCuts(ctx context.Context, leaders Leaders, cuts []*LogCut) error {
	var partitions []PartitionInfo
	for _, cut := range cuts {
		partitions = append(partitions, cut.PartitionInfo)
	}
	ends := ListOffsets(ctx, leaders, partitions, Latest, false)
	var scans []*markerScan
	var isCut bool
	for _, cut := range cuts {
		end := ends[cut.PartitionName]
		if isCut = isCut || cut.End < end.Offset; end.Err != nil {
			return fmt.Errorf("%s: %w", cut.Label(), end.Err)
		}
		scans = append(scans, &markerScan{LogCut: cut, from: cut.End, to: cut.End, logEnd: end.Offset,
			offsets: map[commitID]int64{}, oldest: math.MaxInt64})
	}

	var failed error
	for lastKept, firstLeft := int64(0), int64(math.MaxInt64); isCut; {
		var reads errgroup.Group
		reads.SetLimit(orderConcurrency)
		for _, s := range scans {
			reads.Go(func() error { return s.extend(ctx, leaders(s.Leader), firstLeft, lastKept) })
		}
		failed = reads.Wait()
		kept, left, lowered := lowerCuts(scans)
		isCut = lowered || kept > lastKept || left < firstLeft
		lastKept, firstLeft = kept, left
	}
	return failed
}

// lowerCuts returns the times of the last marker inside the cuts, and of the first behind them.
func lowerCuts(scans []*markerScan) (lastKept, firstLeft int64, lowered bool) {
	left, firstLeft := map[commitID]bool{}, math.MaxInt64
	for _, s := range scans {
		for id, offset := range s.offsets {
			if offset >= s.End {
				left[id], firstLeft = true, min(firstLeft, id.time)
			}
		}
	}
	for _, s := range scans {
		for id, offset := range s.offsets {
			if offset < s.End && left[id] {
				s.End, lowered = offset, true
			} else if offset < s.End {
				lastKept = max(lastKept, id.time)
			}
		}
	}
	return lastKept, firstLeft, lowered
}

// extend reads until it has the markers between two times, and at least one before the cut.
func (s *markerScan) extend(ctx context.Context, leader kmsg.Requestor, since, until int64) (err error) {
	slack := markerSlack.Milliseconds()
	for step := int64(1024); s.from > s.Start && s.oldest >= since-slack && err == nil; step *= 2 {
		end := s.from
		s.from = max(s.from-step, s.Start)
		for at := s.from; at < end && err == nil; {
			at, err = s.read(ctx, leader, at)
		}
	}
	for until > 0 && s.to < s.logEnd && s.newest <= until+slack && err == nil {
		s.to, err = s.read(ctx, leader, s.to)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", s.Label(), err)
	}
	return nil
}

// read fetches once, and returns the next offset.
func (s *markerScan) read(ctx context.Context, leader kmsg.Requestor, from int64) (next int64, _ error) {
	if s.bytes > maxAlignBytes {
		return from, errAlignLimit
	}
	raw, err := FetchBatches(ctx, leader, s.PartitionInfo, FetchOptions{Offset: from, MaxBytes: orderFetchBytes})
	if err != nil {
		return from, err
	}
	next, s.bytes = from, s.bytes+len(raw.RecordBatches)
	for b, rest, err := record.Split(raw.RecordBatches); err == nil; b, rest, err = record.Split(rest) {
		if next = max(next, b.LastOffset()+1); !b.Control() {
			continue
		}
		if m, _, _ := record.ParseMarker(b); m.Commit {
			s.offsets[commitID{b.ProducerID(), b.ProducerEpoch(), b.MaxTimestamp()}] = b.BaseOffset()
			s.oldest, s.newest = min(s.oldest, b.MaxTimestamp()), max(s.newest, b.MaxTimestamp())
		}
	}
	return next, ctx.Err()
}
