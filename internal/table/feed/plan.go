package feed

import (
	"hash/crc32"
	"slices"
	"sort"
	"time"

	"github.com/google/uuid"

	"varve/internal/table"
)

// The history in the bucket is divided among the brokers in pieces of equally many offsets.
const (
	minPieceOffsets = 1 << 20
	maxPieces       = 1024 // per partition
)

// A span is what a plan needs to know of a partition:
//
//	logStart   any broker's history   HistoryEnd   the leader's history   freshStart   fresh   stable
type span struct {
	table.Position
	logStart int64
	stable   int64 // known to the leader
	leads    bool
}

// freshStart returns where the fresh job goes on. passed are the claims and gaps, normalized.
func (s span) freshStart(passed []table.Range) int64 {
	start := max(s.logStart, s.HistoryEnd)
	if own := table.OfPartition(passed, s.Partition); len(own) > 0 {
		return max(start, own[len(own)-1].End)
	}
	return start
}

// history returns the unclaimed offsets that the fresh job has left behind.
func (s span) history(claimed, passed []table.Range) []table.Range {
	return table.Subtract([]table.Range{{Partition: s.Partition, Start: s.logStart, End: s.freshStart(passed)}},
		table.OfPartition(claimed, s.Partition))
}

// share returns this broker's part of history. owns says whether a piece of the bucket is its own.
func (s span) share(history []table.Range, owns func(piece int64) bool) (mine []table.Range) {
	size := max(minPieceOffsets, s.HistoryEnd/maxPieces)
	for _, r := range history {
		for r.Start < min(r.End, s.HistoryEnd) {
			end := min(r.End, s.HistoryEnd, (r.Start/size+1)*size)
			if owns(r.Start / size) {
				mine = append(mine, table.Range{Partition: r.Partition, Start: r.Start, End: end})
			}
			r.Start = end
		}
		if s.leads {
			mine = append(mine, r)
		}
	}
	return table.Normalize(mine)
}

// newest cuts ranges down to their last offsets, which have about budget bytes together. Small ranges stay whole, and
// none becomes empty.
func newest(ranges []table.Range, budget int64, size func(table.Range) int64) (cut []table.Range, bytes int64) {
	sizes := make([]int64, len(ranges))
	for i, r := range ranges {
		sizes[i] = size(r)
	}
	var each int64
	for i, n := range slices.Sorted(slices.Values(sizes)) {
		if each = budget / int64(len(sizes)-i); n > each {
			break
		}
		budget -= n
	}
	for i, r := range ranges {
		if sizes[i] > each {
			r.Start += int64(sort.Search(int(r.End-r.Start-1), func(skip int) bool {
				return size(table.Range{Partition: r.Partition, Start: r.Start + int64(skip), End: r.End}) <= each
			}))
		}
		cut, bytes = append(cut, r), bytes+min(sizes[i], each)
	}
	return cut, bytes
}

// nextRun returns when a table is due after now. That is the same time on all brokers, so that their files share a
// commit, and differs between tables.
func nextRun(id uuid.UUID, interval time.Duration, now time.Time) time.Time {
	phase := time.Duration(crc32.ChecksumIEEE(id[:])) * time.Millisecond
	return now.Add(interval - (time.Duration(now.UnixNano())+phase)%interval)
}

// divergence returns up to which offset a log with those epochs and that end has the records of an earlier position.
// It is the position's high watermark if nothing is lost.
func divergence(was table.Position, epochs []table.Epoch, end int64) int64 {
	endOf := func(epochs []table.Epoch, epoch int32) int64 {
		if i := slices.IndexFunc(epochs, func(e table.Epoch) bool { return e.Epoch > epoch }); i >= 0 {
			return min(epochs[i].Start, was.HighWatermark, end)
		}
		return min(was.HighWatermark, end)
	}
	if len(was.Epochs) == 0 { // records from another cluster need not have any
		return endOf(epochs, was.LeaderEpoch)
	}
	for _, old := range slices.Backward(was.Epochs) {
		if slices.ContainsFunc(epochs, func(e table.Epoch) bool { return e.Epoch == old.Epoch }) {
			return min(endOf(epochs, old.Epoch), endOf(was.Epochs, old.Epoch))
		}
	}
	return endOf(epochs, -1)
}
