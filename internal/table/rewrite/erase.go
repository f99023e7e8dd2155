package rewrite

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/datafile"
	"varve/internal/table/work"
	"varve/metadata"
	"varve/tiering"
)

// An erasure implements table.Erasure. What it remembers only saves reading.
type erasure struct {
	*Rewriter
	table.ErasureRequest
	reported int                      // the round of the last pass
	settled  map[readFile]bool        // they lack the keys, or were noted and are on their way out
	history  uuid.UUID                // of Postgres, for which settled holds
	columns  map[uuid.UUID]*columnUse // by table
}

// A readFile is read again once it is set aside: other rows are erased in it then.
type readFile struct {
	key      string
	setAside bool
}

// NewErasure returns this broker's part of an erasure.
func (r *Rewriter) NewErasure(req table.ErasureRequest) table.Erasure {
	return &erasure{Rewriter: r, ErasureRequest: req, settled: map[readFile]bool{},
		columns: map[uuid.UUID]*columnUse{}}
}

func (e *erasure) Adopt(ctx context.Context) error {
	var listed []table.File
	err := e.cfg.Bucket.List(ctx, table.TopicPrefix(e.Topic), "", func(o tiering.ObjectInfo) bool {
		listed = append(listed, table.File{Key: o.Key, Bytes: o.Size})
		return true
	})
	if err != nil || len(listed) == 0 {
		return err
	}
	if !e.DryRun {
		return e.cfg.Store.Adopt(ctx, listed, 0)
	}

	known := map[string]bool{}
	for o, err := range e.cfg.Store.Objects(ctx, table.Filter{Prefix: table.TopicPrefix(e.Topic), NoRanges: true}) {
		if err != nil {
			return err
		}
		known[o.Key] = true
	}
	for _, f := range listed {
		if _, _, ok := table.ParseKey(f.Key); ok && err == nil && !known[f.Key] && !table.IsMetadata(f.Key) {
			e.Progress(ctx, "table: it reads the files that Postgres does not know")
			err = e.eraseFile(ctx, table.Object{File: f, State: table.SetAside}, nil) // at any offset
		}
	}
	return err
}

// Erase goes through the files up to twice in a round. Only the pass after all brokers' reports counts, since no
// earlier conversion can add a file then. The one before it erases while a broker is away.
func (e *erasure) Erase(ctx context.Context) error {
	round, err := e.cfg.Erasures.Round(ctx, e.ID)
	if err == nil && round.Due && (round.Last || round.Round != e.reported) {
		err = e.pass(ctx, round)
	}
	if err != nil || !round.Deleting {
		return err
	}
	return e.cfg.Committer.SweepBy(ctx, func(ctx context.Context, lag time.Duration, limit int) ([]string, error) {
		return e.cfg.Erasures.Due(ctx, e.ID, lag, limit)
	})
}

func (e *erasure) pass(ctx context.Context, round table.ErasureRound) error {
	if err := e.eraseFiles(ctx); err != nil {
		return err
	}
	tables, err := e.cfg.Store.OfTopic(ctx, e.Topic)
	if err != nil {
		return err
	}
	for _, t := range tables {
		if err = e.eraseNames(ctx, t); err == nil {
			t, err = e.cfg.Store.Get(ctx, t)
		}
		// Also if no file has the keys: manifests may have the bounds of one that is lost.
		if err == nil && !e.DryRun {
			err = e.cfg.Committer.Commit(ctx, &t, commit.Edit{ExpireAll: true})
		}
		if err != nil && !errors.Is(err, table.ErrNotFound) {
			return err
		}
	}
	if err = e.cfg.Erasures.Report(ctx, e.ID, round); err == nil {
		e.reported = round.Round
	}
	return err
}

// eraseFiles reads the data files that are new to it. Retired and doomed ones count, too: a merge may have copied
// their rows, and a finding brings another round.
func (e *erasure) eraseFiles(ctx context.Context) (failed error) {
	files, goal, err := e.unread(ctx)
	if err != nil || len(files) == 0 {
		return err
	}
	below, all, err := e.cfg.Erasures.Offsets(ctx, e.ID)
	if err != nil {
		return err
	}

	defer e.saveCheckpoint(ctx, files, goal)
	saved := e.cfg.Now()
	for i, o := range files {
		e.Progress(ctx, "table: it is at file %d of %d", i+1, len(files))
		err := e.eraseFile(ctx, o, below)
		if err != nil && !table.IsRefusal(err) {
			return err
		}
		e.settled[readAs(o)] = all && err == nil
		failed = cmp.Or(failed, err)
		if now := e.cfg.Now(); now.Sub(saved) >= interval {
			e.saveCheckpoint(ctx, files, goal)
			saved = now
		}
	}
	return failed
}

// unread returns the files to read, without Ranges and in the order of their commits, and the checkpoint after them.
func (e *erasure) unread(ctx context.Context) (files []table.Object, goal table.ErasureCheckpoint, _ error) {
	from, err := e.cfg.Erasures.Checkpoint(ctx, e.ID)
	if err != nil {
		return nil, goal, err
	}
	if e.history != from.History {
		e.history = from.History
		clear(e.settled)
		clear(e.columns)
	}
	// First, since the pages below may miss files of later commits.
	t, err := e.cfg.Store.Get(ctx, table.Table{Topic: e.Topic})
	if err != nil && !errors.Is(err, table.ErrNotFound) {
		return nil, goal, err
	}
	for o, err := range e.cfg.Store.Objects(ctx, table.Filter{Prefix: table.TopicPrefix(e.Topic), NoRanges: true}) {
		if err != nil {
			return nil, goal, err
		}
		if o.State != table.Intent && !table.IsMetadata(o.Key) && !e.settled[readAs(o)] && !covers(from, o) {
			files = append(files, o)
		}
	}
	slices.SortStableFunc(files, func(a, b table.Object) int { return cmp.Compare(a.Sequence, b.Sequence) })
	return files, table.ErasureCheckpoint{History: from.History, Table: t.ID, Sequence: t.Sequence}, nil
}

func covers(c table.ErasureCheckpoint, o table.Object) bool {
	return o.Table == c.Table && o.Sequence > 0 && o.Sequence <= c.Sequence && o.State != table.SetAside
}

// saveCheckpoint stores how much of goal is reached.
func (e *erasure) saveCheckpoint(ctx context.Context, files []table.Object, goal table.ErasureCheckpoint) {
	for _, o := range files {
		if covers(goal, o) && !e.settled[readAs(o)] {
			goal.Sequence = o.Sequence - 1
		}
	}
	_ = e.cfg.Erasures.SaveCheckpoint(ctx, e.ID, goal) // it only saves reading
}

// rangesOf returns table.ErrConflict if the file is gone. A merge may have copied its rows.
func (e *erasure) rangesOf(ctx context.Context, key string) ([]table.Range, error) {
	for o, err := range e.cfg.Store.Objects(ctx, table.Filter{Prefix: key}) {
		if err != nil || o.Key == key {
			return o.Ranges, err
		}
	}
	return nil, table.ErrConflict
}

func readAs(o table.Object) readFile { return readFile{o.Key, o.State == table.SetAside} }

func (e *erasure) eraseFile(ctx context.Context, o table.Object, below []table.Range) error {
	current := o.State == table.Staged || o.State == table.Live
	if current {
		var err error
		if o.Ranges, err = e.rangesOf(ctx, o.Key); err != nil || !table.Overlap(o.Ranges, below) {
			return err
		}
	}
	file, err := e.scan(ctx, o, e.opener(ctx, o.Key), below)
	found := file.found
	if (o.State == table.Retired || o.State == table.Doomed) && isUnreadable(err) { // it is deleted in any case
		found, err = []metadata.Finding{{Broker: metadata.NoBroker, Name: o.Key}}, nil
	}
	lost := isLost(err) // a rewrite might read it after all, and would not know which rows to drop
	if !lost && (err != nil || len(found) == 0) {
		return err
	}
	for _, f := range found {
		if err := e.Note(ctx, f); err != nil {
			return err
		}
	}

	t := table.Table{ID: o.Table, Topic: e.Topic}
	switch {
	case e.DryRun:
	case current:
		if err := e.cfg.Committer.Publish(ctx, t); err != nil { // only a live file can be replaced
			return err
		}
		if lost {
			return e.discard(ctx, t, o.File)
		}
		return e.replace(ctx, t, []table.File{o.File}, nil, file.rows.keep)
	case o.State == table.SetAside && lost:
		return e.dropSetAside(ctx, t, o.File)
	case o.State == table.SetAside:
		return e.replaceSetAside(ctx, t, o.File, file.rows.keep)
	}
	return nil
}

// discard has the offsets of a lost file converted again. It returns table.ErrConflict, as replace does then.
func (e *erasure) discard(ctx context.Context, t table.Table, f table.File) error {
	t, err := e.cfg.Store.Get(ctx, t)
	if err != nil {
		return err
	}
	return cmp.Or(e.cfg.Committer.Discard(ctx, &t, f), table.ErrConflict)
}

// isUnreadable reports whether a file exists, and a retry will hardly read it.
func isUnreadable(err error) bool {
	_, refused := errors.AsType[*tiering.Refusal](err)
	return errors.Is(err, work.ErrNoSpace) || refused && !errors.Is(err, tiering.ErrUnavailable) && !isLost(err)
}

// A scanned file has these rows to erase.
type scanned struct {
	found  []metadata.Finding // one for each partition
	rows   erasedRows
	leaves []int // the field ids of its columns
}

// scan finds the rows whose keys match, among those in below. The log has reused the offsets of a set-aside file, so
// these protect no row. A damaged file may have such rows, so it has a finding beside the error.
func (e *erasure) scan(ctx context.Context, o table.Object, open func() (io.ReadCloser, error),
	below []table.Range) (scanned, error) {
	file, bytes, err := e.download(o.Bytes, open)
	if err != nil {
		return scanned{}, err
	}
	defer file.Close()
	if err := e.admit(ctx, bytes); err != nil {
		return scanned{}, err
	}
	defer e.cfg.Limits.Memory.Release(datafile.MaxMemory)

	found, rows := map[int32]metadata.Finding{}, erasedRows{}
	err = datafile.ScanEncodedKeys(ctx, file, bytes, 0, func(key datafile.Key, v datafile.Version) error {
		if o.State != table.SetAside && !table.Contains(below, v.Partition, v.Offset) {
			return nil
		}
		if matches, err := e.Matches(key.Stored, key.SchemaHeader); err != nil || !matches {
			return err
		}
		hit := cmp.Or(found[v.Partition],
			metadata.Finding{Partition: v.Partition, Broker: metadata.NoBroker, Name: o.Key, FirstOffset: v.Offset})
		hit.Records++
		hit.FirstOffset, hit.LastOffset = min(hit.FirstOffset, v.Offset), max(hit.LastOffset, v.Offset)
		found[v.Partition] = hit
		rows.add(v.Partition, v.Offset)
		return nil
	})
	if isLost(err) {
		return scanned{found: []metadata.Finding{{Broker: metadata.NoBroker, Name: o.Key}}}, err
	}
	if err != nil {
		return scanned{}, err
	}
	leaves, err := datafile.Filled(file, bytes)
	return scanned{slices.Collect(maps.Values(found)), rows, slices.Collect(maps.Keys(leaves))}, err
}
