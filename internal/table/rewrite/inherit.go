package rewrite

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"slices"

	"varve/commitlog/record"
	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/convert"
	"varve/internal/table/datafile"
	"varve/internal/table/latest"
)

// A predecessor has the files that a latest-value table replaces.
type predecessor struct {
	table.Table
	files   []table.Object
	missing []datafile.Positions // by file, the tombstones to inherit
}

// A destination takes the inherited tombstones within its Ranges. Without a Key, those have no file so far.
type destination struct {
	table.File
	sources map[int]bool // among the predecessor's files
}

// inheritTombstones gives a latest-value table whose history is complete the tombstones that its predecessor has and
// that compaction has removed. The log may still have values that they hide: in another partition, or under another
// encoding of the key. Later tombstones stay in the log until t has them.
func (r *Rewriter) inheritTombstones(ctx context.Context, t table.Table) error {
	from, err := r.predecessorOf(ctx, t)
	if err != nil || len(from.files) == 0 {
		return err
	}
	destinations, err := r.findMissing(ctx, t, from)
	if err != nil {
		return err
	}
	for _, d := range destinations {
		if len(d.sources) == 0 {
			continue
		}
		if err := r.addTombstones(ctx, t, from, d); err != nil {
			return err
		}
	}
	return nil
}

// predecessorOf returns the served table of a successor, and otherwise what a repair has set aside of t itself.
func (r *Rewriter) predecessorOf(ctx context.Context, t table.Table) (p *predecessor, err error) {
	p = &predecessor{Table: t}
	var states []table.State
	if t.Successor {
		if p.Table, err = r.cfg.Store.Get(ctx, table.Table{Topic: t.Topic, Latest: true}); err != nil {
			return nil, err
		}
		states = append(states, table.Staged, table.Live)
	}
	if p.Building {
		states = append(states, table.SetAside)
	}
	p.files, err = r.dataFiles(ctx, p.Table, states...)
	p.missing = make([]datafile.Positions, len(p.files))
	return p, err
}

// findMissing fills in from.missing, and returns where those rows belong.
func (r *Rewriter) findMissing(ctx context.Context, t table.Table, from *predecessor) ([]destination, error) {
	claims, err := r.cfg.Store.Claims(ctx, t) // first, so that the file of each is listed
	if err != nil {
		return nil, err
	}
	if t, err = r.reread(ctx, t); err != nil {
		return nil, err
	}
	own, err := r.dataFiles(ctx, t, table.Staged, table.Live)
	if err != nil {
		return nil, err
	}
	before, err := r.openAll(ctx, &from.Table, from.files)
	if err != nil {
		return nil, err
	}
	after, err := r.openAll(ctx, &t, own)
	if err != nil {
		return nil, err
	}

	destinations, destinationOf := planDestinations(claims.Ranges, own)
	err = r.scanKeys(ctx, slices.Concat(from.files, own), func(scratch *os.File) error {
		return latest.Missing(ctx, before, after, scratch, func(file int, row int64, v datafile.Version) {
			d := destinationOf(v.Partition, v.Offset)
			if d != nil && table.Contains(from.files[file].Ranges, v.Partition, v.Offset) {
				from.missing[file].Set(row, true)
				d.sources[file] = true
			}
		})
	})
	if failed, ok := errors.AsType[*datafile.SourceError](err); ok && failed.Index < len(before) {
		return nil, r.discardIfLost(ctx, &from.Table, from.files[failed.Index].File, err)
	} else if ok {
		return nil, r.discardIfLost(ctx, &t, own[failed.Index-len(before)].File, err)
	}
	return destinations, err
}

// planDestinations returns one for each file, and one for the other claims. find returns nil for an unclaimed offset.
func planDestinations(claims []table.Range, files []table.Object) (all []destination,
	find func(partition int32, offset int64) *destination) {
	var filled []table.Range
	for _, f := range files {
		all = append(all, destination{f.File, map[int]bool{}})
		filled = append(filled, f.Ranges...)
	}
	all = append(all, destination{table.File{Ranges: table.Subtract(claims, filled)}, map[int]bool{}})

	owners := map[table.Range]*destination{}
	for i, d := range all {
		for _, r := range d.Ranges {
			owners[r] = &all[i]
		}
	}
	ranges := slices.SortedFunc(maps.Keys(owners), table.CompareRanges)
	return all, func(partition int32, offset int64) *destination {
		r, _ := table.Find(ranges, partition, offset)
		return owners[r]
	}
}

// addTombstones commits a file with the rows of d, and the tombstones that belong there.
func (r *Rewriter) addTombstones(ctx context.Context, t table.Table, from *predecessor, d destination) error {
	tombstones, err := r.convertTombstones(ctx, t, from, d)
	if err != nil {
		return err
	}
	added, edit := tombstones, commit.Edit{Filled: d.Ranges}
	defer func() { // what is not committed; else the intents lapse
		_ = r.cfg.Store.Abandon(context.WithoutCancel(ctx), tombstones.Key, added.Key)
	}()

	if d.Key != "" {
		if err := r.cfg.Committer.Publish(ctx, t); err != nil { // only a live file can be replaced
			return err
		}
		edit = commit.Edit{Remove: []table.File{d.File}}
		added, err = r.write(ctx, &t, []table.File{d.File, tombstones}, nil)
		if failed, ok := errors.AsType[*datafile.SourceError](err); ok && failed.Index == 0 {
			return r.discardIfLost(ctx, &t, d.File, err)
		} else if err != nil {
			return err
		}
	}
	edit.Add = []table.File{added}
	return r.cfg.Committer.Commit(ctx, &t, edit)
}

// convertTombstones uploads those that belong to d. They are converted as if the log had them, since t may decode
// their keys in another way than its predecessor.
func (r *Rewriter) convertTombstones(ctx context.Context, t table.Table, from *predecessor,
	d destination) (f table.File, _ error) {
	const memory = convert.MaxMemory + datafile.MaxMemory
	if err := r.cfg.Limits.Memory.Acquire(ctx, memory); err != nil {
		return f, err
	}
	defer r.cfg.Limits.Memory.Release(memory)
	c, err := r.cfg.Converter(t)
	if err != nil {
		return f, err
	}
	defer c.Close()

	add := func(partition int32, b record.Batch) error {
		if !table.Contains(d.Ranges, partition, b.BaseOffset()) {
			return nil
		}
		return c.Add(ctx, table.Range{Partition: partition, Start: b.BaseOffset(), End: b.BaseOffset() + 1}, b)
	}
	for _, i := range slices.Sorted(maps.Keys(d.sources)) {
		source := from.files[i].File
		data := r.cfg.Committer.Open(ctx, &from.Table, source)
		if err := datafile.ScanTombstones(ctx, data, source.Bytes, from.missing[i], add); isLost(err) {
			return f, r.discardIfLost(ctx, &from.Table, source, err)
		} else if err != nil {
			return f, err
		}
	}
	out, err := c.Finish(ctx)
	if err != nil {
		return f, err
	}
	f = table.File{Ranges: d.Ranges, Bytes: out.Bytes, Rows: out.Rows, BadRows: out.BadRows, MinTime: out.MinTime,
		MaxTime: out.MaxTime}
	f.Key, err = r.cfg.Committer.Upload(ctx, &t, out.File, out.Bytes)
	return f, err
}

// discardIfLost takes a file out of t if the failure to read it says that it is missing or damaged. It returns the
// error that ends the work.
func (r *Rewriter) discardIfLost(ctx context.Context, t *table.Table, f table.File, failure error) error {
	if !isLost(failure) && !errors.Is(failure, table.ErrFenced) { // Open has found it truncated
		return failure
	}
	return cmp.Or(r.cfg.Committer.Discard(ctx, t, f), table.ErrConflict)
}

// reread returns the current version of t, whose Fence must still hold.
func (r *Rewriter) reread(ctx context.Context, t table.Table) (table.Table, error) {
	current, err := r.cfg.Store.Get(ctx, t)
	if err == nil && current.Fence != t.Fence {
		err = table.ErrFenced
	}
	return current, err
}

// dataFiles returns those that have offsets of the log, in some states. table.ErrConflict: t is no longer current,
// so that a rewrite may have moved rows past the listing.
func (r *Rewriter) dataFiles(ctx context.Context, t table.Table, states ...table.State) ([]table.Object, error) {
	var files []table.Object
	filter := table.Filter{Prefix: t.Prefix(), DataOnly: true, States: states, InLog: true}
	for o, err := range r.cfg.Store.Objects(ctx, filter) {
		if err != nil {
			return nil, err
		}
		if len(o.Ranges) > 0 {
			files = append(files, o)
		}
	}
	if now, err := r.reread(ctx, t); err != nil || now.Sequence != t.Sequence {
		return nil, cmp.Or(err, table.ErrConflict)
	}
	return files, nil
}

// openAll returns files of t with their superseded rows.
func (r *Rewriter) openAll(ctx context.Context, t *table.Table, files []table.Object) ([]*latest.File, error) {
	supersededIn, err := r.cfg.Committer.Superseded(ctx, t)
	if err != nil {
		return nil, err
	}
	// Also in a table that still compares bytes: a tombstone may delete its key's other encodings later.
	keys, err := r.cfg.Committer.Keys(t)
	if err != nil {
		return nil, err
	}
	var opened []*latest.File
	for _, o := range files {
		f := &latest.File{Data: io.NewSectionReader(r.cfg.Committer.Open(ctx, t, o.File), 0, o.Bytes), Keys: keys}
		if f.Superseded.Rows, err = r.cfg.Committer.ReadDeletes(ctx, t, supersededIn(o.File).Key); err != nil {
			return nil, err
		}
		opened = append(opened, f)
	}
	return opened, nil
}

// scanKeys calls scan with the memory and the scratch space for comparing the keys of files.
func (r *Rewriter) scanKeys(ctx context.Context, files []table.Object, scan func(scratch *os.File) error) error {
	var rows int64
	for _, f := range files {
		rows += f.Rows
	}
	scratch, err := r.cfg.Limits.TempFile(rows * latest.ScratchPerRow)
	if err != nil {
		return err
	}
	defer scratch.Close()
	if err := r.admit(ctx, rows*latest.ScratchPerRow); err != nil {
		return err
	}
	defer r.cfg.Limits.Memory.Release(datafile.MaxMemory)
	return scan(scratch)
}
