package feed

import (
	"context"
	"math"
	"slices"
	"time"

	"varve/commitlog"
	"varve/internal/table"
	"varve/internal/table/source"
	"varve/internal/table/work"
	"varve/metadata"
	"varve/replica"
)

const (
	// maxEpochs of a log are stored with a position. If none of them survives, the partition is converted again.
	maxEpochs = 16
	// setAsideFor is how long files stay that have records which the log has lost.
	setAsideFor = 7 * 24 * time.Hour
)

// A view is a table and its partitions during one turn.
type view struct {
	*state
	table      table.Table
	settings   work.Topic
	claimed    []table.Range
	partitions []partition // by number
}

type partition struct {
	span                   // its LeaderEpoch is -1 while no position is stored
	epoch   int32          // of the present leader
	log     *commitlog.Log // nil unless this broker leads
	offsets replica.Offsets
}

// led returns this broker's replica if it leads p, in p's epoch.
func (f *Feed) led(p *metadata.Partition) *replica.Partition {
	if p.Leader != f.cfg.Self {
		return nil
	}
	r, err := f.cfg.Partitions.Partition(p.TopicPartition)
	if err != nil || r.Replaced() || r.CheckLeader(p.LeaderEpoch) != nil {
		return nil
	}
	return r
}

// look reads the table again, since the turn may have waited, or an erasure have passed.
func (f *Feed) look(ctx context.Context, topic work.Topic, listed table.Table, s *state) (*view, error) {
	t, err := f.cfg.Store.Get(ctx, listed)
	if err != nil {
		return nil, err
	}
	if topic.Topic = f.cfg.Image().Topics[topic.ID]; t.Fence != listed.Fence || !topic.IsVisible() {
		return nil, table.ErrFenced
	}
	claims, err := f.cfg.Store.Claims(ctx, t)
	if err != nil {
		return nil, err
	}
	positions := map[int32]table.Position{}
	for _, position := range claims.Positions {
		positions[position.Partition] = position
	}

	v := &view{state: s, table: t, settings: topic, claimed: claims.Ranges}
	for _, in := range topic.Partitions {
		position, stored := positions[in.Partition]
		if !stored {
			position = table.Position{Partition: in.Partition, LeaderEpoch: -1}
		}
		p := partition{span: span{Position: position, logStart: in.LogStartOffset}, epoch: in.LeaderEpoch}
		if r := f.led(in); r != nil && position.LeaderEpoch <= p.epoch {
			p.leads, p.log, p.offsets = true, r.Log(), r.Offsets()
			p.logStart, p.stable = max(p.logStart, p.offsets.LogStart), p.offsets.LastStable
		}
		v.partitions = append(v.partitions, p)
	}
	return v, nil
}

// gaps returns the unclaimed offsets that could not be read here, after adding some.
func (v *view) gaps(add ...table.Range) []table.Range {
	settled := slices.Clone(v.claimed)
	for _, p := range v.partitions {
		settled = append(settled, table.Range{Partition: p.Partition, End: p.logStart})
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.gaps = table.Subtract(table.Normalize(v.mu.gaps, add), settled)
	return v.mu.gaps
}

// position returns what a conversion of p relies on.
func (p *partition) position() table.Position {
	position := p.Position
	if p.leads {
		// A new leader's high watermark may still be behind that of the last one.
		position.LeaderEpoch, position.HighWatermark = p.epoch, max(p.HighWatermark, p.offsets.HighWatermark)
		epochs := epochsBelow(p.log, position.HighWatermark)
		position.Epochs = epochs[max(len(epochs)-maxEpochs, 0):]
	}
	return position
}

func epochsBelow(l *commitlog.Log, end int64) (epochs []table.Epoch) {
	for _, e := range l.Epochs() {
		if e.StartOffset < end {
			epochs = append(epochs, table.Epoch{Epoch: e.Epoch, Start: e.StartOffset})
		}
	}
	return epochs
}

// discardLost takes out of the table what the logs of new leaders do not have. It returns table.ErrFenced then.
func (f *Feed) discardLost(ctx context.Context, v *view) error {
	var lost []table.Range
	for _, p := range v.partitions {
		if !p.leads || p.LeaderEpoch == p.epoch {
			continue
		}
		at := divergence(p.Position, epochsBelow(p.log, math.MaxInt64), p.offsets.End)
		if at == p.HighWatermark {
			continue
		}

		// A transaction that is open there has lost its marker, and may end in another way now.
		from := min(p.logStart, at)
		if at >= p.log.FirstSegment() {
			var err error
			if from, err = p.log.StableAt(at); err != nil {
				return err
			}
		}
		lost = append(lost, table.Range{Partition: p.Partition, Start: from, End: math.MaxInt64})
	}
	if len(lost) == 0 {
		return nil
	}

	err := f.cfg.Store.Discard(ctx, v.table, table.Discard{Ranges: lost, SetAside: true, Grace: setAsideFor})
	if err != nil {
		return err
	}
	for _, r := range table.Intersect(lost, v.claimed) {
		f.cfg.Logger.Warn("a table had records that the log has lost", "topic", v.topic, "partition", r.Partition,
			"first_offset", r.Start, "end_offset", r.End,
			"hint", "it follows the log again; varve table describe names the files, which stay for a week")
	}
	return table.ErrFenced
}

// takeOver stores the positions of new leaders, which must have passed discardLost. It hands what is only in the
// bucket to the history jobs: of these partitions, or of all that are led here.
func (f *Feed) takeOver(ctx context.Context, v *view, all bool) error {
	var c table.Conversion
	for i := range v.partitions {
		p := &v.partitions[i]
		if !p.leads || p.LeaderEpoch == p.epoch && !all {
			continue
		}
		end, err := source.HistoryEnd(p.log, p.stable)
		if err != nil {
			return err
		}
		if p.LeaderEpoch != p.epoch || end > p.HistoryEnd {
			c.Checked = append(c.Checked, p.Position)
			p.HistoryEnd = end
			p.Position = p.position()
			c.Positions = append(c.Positions, p.Position)
		}
	}
	if len(c.Positions) == 0 {
		return nil
	}
	return f.cfg.Store.Stage(ctx, v.table, c)
}
