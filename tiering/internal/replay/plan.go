package replay

import (
	"cmp"
	"math"
	"slices"

	"varve/commitlog"
	"varve/tiering/internal/segment"
)

// The history of the latest leader decides which records count, even if it has shipped none. Two logs
// with the same leader epoch at an offset are the same up to there. So the slices of an earlier leader
// count as far as its history agrees, and what it has shipped after it was deposed needs no fence.

// A piece is the offsets [from, to) of a slice.
type piece struct {
	*slice
	from, to int64
}

// history returns the leader epochs of the latest leader. Earlier ones add what that does not state.
func (l *shippedLog) history() (epochs []commitlog.EpochEntry) {
	for _, leader := range l.leaders {
		epochs = prependEpochs(leader.Epochs, epochs)
	}
	return epochs
}

// prependEpochs returns later, behind what earlier says of the offsets before it.
func prependEpochs(earlier, later []commitlog.EpochEntry) []commitlog.EpochEntry {
	if len(later) == 0 {
		return earlier
	}
	earlier = segment.EpochsBelow(earlier, later[0].StartOffset)
	for len(earlier) > 0 && earlier[len(earlier)-1].Epoch > later[0].Epoch {
		earlier = earlier[:len(earlier)-1]
	}
	return segment.JoinEpochs(earlier, later)
}

// divergence returns the first offset from from on at which an earlier leader has other records than
// history, which is that of last.
func divergence(leader, last *writer, history []commitlog.EpochEntry, from int64) int64 {
	first := int64(math.MaxInt64)
	if leader == last {
		return first
	}
	for _, e := range slices.Concat(leader.Epochs, history) {
		// Two restores of one backup may give out the same epoch.
		at := max(e.StartOffset, from)
		own, counts := segment.EpochAt(leader.Epochs, at), segment.EpochAt(history, at)
		if own >= 0 && own != counts || counts > leader.Epoch || counts == last.Epoch {
			first = min(first, at)
		}
	}
	return first
}

// choose returns the pieces with which the log goes on at offset from, up to the first gap, and where
// they end. shipped is where the log is known to have ended at least.
func (l *shippedLog) choose(from int64) (pieces []piece, end, shipped int64) {
	history := l.history()
	limits := map[*writer]int64{}
	for _, leader := range l.leaders {
		limits[leader] = divergence(leader, l.leaders[0], history, from)
		shipped = max(shipped, min(leader.End, limits[leader]))
	}

	slices.SortFunc(l.slices, func(a, b *slice) int {
		return cmp.Or(cmp.Compare(a.base, b.base), cmp.Compare(b.end, a.end), compareLeaders(a.leader, b.leader))
	})
	end = from
	for _, s := range l.slices {
		if to := min(s.end, limits[s.leader]); s.state != unusable && s.base <= end && end < to {
			pieces = append(pieces, piece{s, end, to})
			end = to
		}
	}
	return pieces, end, max(shipped, end)
}

// plan chooses the pieces of p from the slices that are not known to be unusable, and fills in its Result.
func (p *partition) plan() {
	switch {
	case p.hole != nil:
		p.planHole()
	case p.Resume != nil:
		p.planResumed()
	case p.Below > 0:
		p.planWhole()
		p.cutAt(p.Below)
	default:
		p.planWhole()
	}
}

// planResumed is plan for the records behind a state.
func (p *partition) planResumed() {
	p.From = p.Resume.Offset
	p.pieces, p.End, p.Shipped = p.log.choose(p.From)
	if !p.continuesBase() {
		p.pieces, p.End = nil, -1
	}
}

// cutAt leaves out the records from offset on, which is where a batch begins.
func (p *partition) cutAt(offset int64) {
	p.pieces = slices.DeleteFunc(p.pieces, func(piece piece) bool { return piece.from >= offset })
	if n := len(p.pieces); n > 0 {
		p.pieces[n-1].to = min(p.pieces[n-1].to, offset)
	}
	p.End, p.Shipped = min(p.End, offset), min(p.Shipped, offset)
}

// planWhole is plan for all of the tail.
func (p *partition) planWhole() {
	last, tiered := p.log.leaders[0], p.tieredEnd()
	p.From, p.RaisedStart = p.firstWanted(), 0
	if p.Headless && len(p.Live) == 0 {
		p.From = max(p.From, p.log.firstOffset())
	}
	p.pieces, p.End, p.Shipped = p.log.choose(p.From)

	// Records that were removed need not have been shipped, and are no loss.
	if p.End < last.LogStart && p.MayRaiseStart {
		if pieces, end, _ := p.log.choose(last.LogStart); len(pieces) > 0 {
			p.From, p.RaisedStart, p.pieces, p.End = last.LogStart, last.LogStart, pieces, end
		}
	}

	usable := p.End >= p.MinEnd && !p.differs
	if len(p.Live) > 0 && p.From == tiered {
		stored, stated := segment.EpochAt(p.base.Epochs, tiered-1), segment.EpochAt(p.log.history(), tiered-1)
		switch {
		case stored > last.Epoch:
			usable, p.Shipped = false, p.From // the tail is of a history that was given up
		case p.baseLost, stored >= 0 && stated >= 0 && stored != stated && tiered > last.LogStart:
			usable = false
		}
	}

	// A later incarnation may have given the offsets before p.From to other records, which are removed by now.
	unlinked := last.Rank < p.Rank && p.From > max(tiered, last.LogStart)
	if unlinked || p.Local != nil && p.Local.supersedes(p.log, p.End) {
		usable, p.Shipped = false, p.From
	}
	if !usable {
		p.pieces, p.End, p.RaisedStart = nil, p.From, 0
	} else if from, pieces := p.withRemoved(p.From, p.End); pieces != nil && (from > tiered || p.continuesBase()) {
		p.From, p.pieces = from, pieces
	}
	if p.Shipped <= last.LogStart {
		p.Shipped = p.End
	}
}

// withRemoved returns the longest run of pieces that begins among the wanted removed records, and ends at end like the
// one that begins at start. Without such a run, pieces is nil.
func (p *partition) withRemoved(start, end int64) (from int64, pieces []piece) {
	if p.log.leaders[0].Rank != p.Rank { // the removed records may be others
		return start, nil
	}

	for from = p.removedFrom; from < min(start, p.LogStart); {
		run, reached, _ := p.log.choose(from)
		if reached == end {
			return from, run
		}

		from = start
		for _, s := range p.log.slices {
			if s.base > reached {
				from = min(from, s.base)
			}
		}
	}
	return start, nil
}

// continuesBase reports whether the tail is known to be of the same history as the live segments, if there are any.
func (p *partition) continuesBase() bool {
	last := p.tieredEnd() - 1
	stored, stated := segment.EpochAt(p.base.Epochs, last), segment.EpochAt(p.log.history(), last)
	return !p.baseLost && stored <= p.log.leaders[0].Epoch && (stored < 0 || stated < 0 || stored == stated)
}

// firstOffset returns the lowest offset that was shipped, or 0.
func (l *shippedLog) firstOffset() int64 {
	if len(l.slices) == 0 {
		return 0
	}
	return slices.MinFunc(l.slices, func(a, b *slice) int { return cmp.Compare(a.base, b.base) }).base
}

// supersedes reports whether the local log has the shipped records below end, or a later history.
func (local *LocalLog) supersedes(l *shippedLog, end int64) bool {
	return segment.EpochAt(local.Epochs, local.End-1) > l.leaders[0].Epoch ||
		local.End >= end && segment.EpochAt(local.Epochs, end-1) == segment.EpochAt(l.history(), end-1)
}
