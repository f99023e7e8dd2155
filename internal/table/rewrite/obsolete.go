package rewrite

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/config"
	"varve/internal/table"
	"varve/internal/table/datafile"
	"varve/internal/table/latest"
)

// minHidden rows in a latest-value table are worth a search for obsolete tombstones.
const minHidden = 1000

// An expiry finds the offsets whose tombstones can hide no value that is yet to be converted. Another partition may
// have an older one, so they must have been in the table for a while, and all partitions must have caught up since.
type expiry struct {
	fence    uuid.UUID
	old      []table.Range // have been in the table for long enough
	awaited  []int64       // the ends of the partitions when that was found; nil: nothing is awaited
	expired  []table.Range
	searched []table.Range // the value of expired for which nothing is left to drop
	next     time.Time     // of a search
}

// advance takes the offsets that are old now, and the state of the table after that. removed are the offsets below the
// log starts.
func (e *expiry) advance(old []table.Range, status *table.Status, removed []table.Range) {
	if e.awaited == nil && status.Known {
		e.old = old
		for _, p := range status.Partitions {
			e.awaited = append(e.awaited, table.Count(table.OfPartition(removed, p.Partition))+p.Offsets)
		}
	}
	for i, end := range e.awaited {
		if i >= len(status.Partitions) || status.Partitions[i].VisibleEnd < end {
			return
		}
	}
	e.expired, e.awaited = table.Normalize(e.expired, e.old), nil
}

// tombstoneAge is how long a table keeps every tombstone: as long as the log, and until all leaders have reported what
// was written before it.
func tombstoneAge(topic *config.Topic) time.Duration {
	return max(config.Milliseconds(topic.DeleteRetentionMs), 2*topic.Table.CommitInterval)
}

// dropObsolete rewrites the files of a compacted topic's latest-value table in which half of the rows are superseded,
// or are expired tombstones of keys without a value.
func (r *Rewriter) dropObsolete(ctx context.Context, t table.Table, p *progress) (more bool, _ error) {
	topic, ok := r.topicOf(&t)
	if !t.Latest || t.Building || t.Successor || t.HasSuccessor || !ok || !topic.Config.Table.Compacted {
		return false, nil
	}
	t, err := r.reread(ctx, t)
	if err != nil {
		return true, err
	}
	e := &p.expiry
	if e.fence != t.Fence {
		*e = expiry{fence: t.Fence}
	}
	sparse, err := r.mostlyDeleted(ctx, t)
	if err != nil || len(sparse) == 0 {
		return false, err
	}
	if err := r.expire(ctx, t, p, tombstoneAge(topic.Config)); err != nil {
		return true, err
	}

	began := r.cfg.Now()
	switch {
	case slices.Equal(e.expired, e.searched) || !table.Overlap(sparse, e.expired):
		return len(table.Subtract(sparse, e.expired)) > 0, nil
	case began.Before(e.next):
		return true, nil
	}
	files, obsolete, err := r.findObsolete(ctx, t, e.expired)
	if err != nil {
		return true, err
	}
	e.next = began.Add(100 * r.cfg.Now().Sub(began))
	if len(files) == 0 {
		e.searched = e.expired
		return true, nil
	}

	for i, f := range files {
		if r.cfg.Now().Sub(began) > time.Minute && i > 0 { // other tables get their turn
			break
		}
		row := int64(-1)
		err := r.replace(ctx, t, []table.File{f}, nil, func(int32, int64, []byte) bool {
			row++
			return !obsolete[i].Has(row)
		})
		if err != nil {
			return true, err
		}
	}
	e.next = began // the tombstones of the superseded rows may be obsolete now
	return true, nil
}

// mostlyDeleted returns the offsets of the files that have hidden rows, and of which engines see half at most. There
// are none in a table with few hidden rows.
func (r *Rewriter) mostlyDeleted(ctx context.Context, t table.Table) (ranges []table.Range, _ error) {
	hiddenIn, err := r.cfg.Committer.Hidden(ctx, &t)
	if err != nil {
		return nil, err
	}
	supersededIn, err := r.cfg.Committer.Superseded(ctx, &t)
	if err != nil {
		return nil, err
	}
	var hidden int64
	for files, err := range r.live(ctx, t, table.Filter{}) {
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			if n := hiddenIn(f).Rows; n > 0 && 2*(n+supersededIn(f).Rows) >= f.Rows {
				hidden += n
				ranges = append(ranges, f.Ranges...)
			}
		}
	}
	if hidden < minHidden {
		return nil, nil
	}
	return table.Normalize(ranges), nil
}

// expire updates p.expiry from the files that were committed at least age ago.
func (r *Rewriter) expire(ctx context.Context, t table.Table, p *progress, age time.Duration) error {
	var old []table.Range
	for files, err := range r.live(ctx, t, table.Filter{MinAge: age}) {
		if err != nil {
			return err
		}
		for _, f := range files {
			old = append(old, f.Ranges...)
		}
	}
	status, err := r.cfg.Store.Lag(ctx, t)
	if err == nil {
		p.expiry.advance(old, &status, p.removed)
	}
	return err
}

// findObsolete returns the files with expired offsets that are worth a rewrite, and the tombstones to leave out.
func (r *Rewriter) findObsolete(ctx context.Context, t table.Table, expired []table.Range) (worth []table.File,
	drop []datafile.Positions, _ error) {
	t, err := r.reread(ctx, t)
	if err != nil {
		return nil, nil, err
	}
	files, err := r.dataFiles(ctx, t, table.Staged, table.Live)
	if err != nil {
		return nil, nil, err
	}
	opened, err := r.openAll(ctx, &t, files)
	if err != nil {
		return nil, nil, err
	}

	obsolete := make([]datafile.Positions, len(files))
	err = r.scanKeys(ctx, files, func(scratch *os.File) error {
		return latest.Obsolete(ctx, opened, scratch, func(file int, row int64, v datafile.Version) {
			obsolete[file].Set(row, table.Contains(expired, v.Partition, v.Offset))
		})
	})
	if failed, ok := errors.AsType[*datafile.SourceError](err); ok {
		return nil, nil, r.discardIfLost(ctx, &t, files[failed.Index].File, err)
	} else if err != nil {
		return nil, nil, err
	}

	for i, f := range files {
		var useless int64
		for row := range f.Rows {
			if obsolete[i].Has(row) || opened[i].Superseded.Rows.Has(row) {
				useless++
			}
		}
		if f.State == table.Live && 2*useless >= f.Rows && table.Overlap(f.Ranges, expired) {
			worth, drop = append(worth, f.File), append(drop, obsolete[i])
		}
	}
	return worth, drop, nil
}
