package rewrite

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/datafile"
	"varve/internal/table/iceberg"
	"varve/metadata"
	"varve/tiering"
)

// An erasure implements table.Erasure. What it remembers only saves reading.
type erasure struct {
	*Rewriter
	table.ErasureRequest
	reported int               // the round of the last pass
	settled  map[readFile]bool // they lack the keys, or were noted and are on their way out
}

// A readFile is read again once it is set aside: other rows are erased in it then.
type readFile struct {
	key      string
	setAside bool
}

// NewErasure returns this broker's part of an erasure.
func (r *Rewriter) NewErasure(req table.ErasureRequest) table.Erasure {
	return &erasure{Rewriter: r, ErasureRequest: req, settled: map[readFile]bool{}}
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
	return e.cfg.Store.Adopt(ctx, listed, 0)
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

	// Also if no file has the keys: manifests may have the bounds of one that is lost.
	t, err := e.cfg.Store.Get(ctx, e.Topic)
	if err == nil && !e.DryRun {
		err = e.cfg.Committer.Commit(ctx, &t, commit.Edit{ExpireAll: true})
	}
	if err != nil && !errors.Is(err, table.ErrNotFound) {
		return err
	}
	if err = e.cfg.Erasures.Report(ctx, e.ID, round); err == nil {
		e.reported = round.Round
	}
	return err
}

// eraseFiles reads the data files that are new to it. Retired and doomed ones count, too: a merge may have copied
// their rows, and a finding brings another round.
func (e *erasure) eraseFiles(ctx context.Context) (failed error) {
	var files []table.Object
	for o, err := range e.cfg.Store.Objects(ctx, table.Filter{Prefix: table.TopicPrefix(e.Topic)}) {
		if err != nil {
			return err
		}
		if o.State != table.Intent && !table.IsMetadata(o.Key) && !e.settled[readAs(o)] {
			files = append(files, o)
		}
	}
	below, all, err := e.cfg.Erasures.Offsets(ctx, e.ID)
	if err != nil {
		return err
	}

	for i, o := range files {
		e.Progress(ctx, "table: it is at file %d of %d", i+1, len(files))
		err := e.eraseFile(ctx, o, below)
		if err != nil && !table.IsRefusal(err) {
			return err
		}
		e.settled[readAs(o)] = all && err == nil
		failed = cmp.Or(failed, err)
	}
	return failed
}

func readAs(o table.Object) readFile { return readFile{o.Key, o.State == table.SetAside} }

func (e *erasure) eraseFile(ctx context.Context, o table.Object, below []table.Range) error {
	current := o.State == table.Staged || o.State == table.Live
	if current && !table.Overlap(o.Ranges, below) {
		return nil
	}
	keep := planErasure(o.State, below, e.Matches)
	found, err := e.scan(ctx, o.File, e.opener(ctx, o.Key), keep)
	if !isLost(err) && (err != nil || len(found) == 0) {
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
		if err := e.cfg.Committer.Publish(ctx, e.Topic); err != nil { // only a live file can be replaced
			return err
		}
		return e.replace(ctx, t, []table.File{o.File}, nil, keep) // which discards a lost one
	case o.State == table.SetAside: // it may be the last copy of its other rows
		out, err := e.write(ctx, &t, []table.File{o.File}, keep)
		// If the table was dropped or rebuilt, its columns are forgotten, and the whole file goes.
		if err != nil && !isLost(err) && !errors.Is(err, table.ErrNotFound) && !errors.Is(err, datafile.ErrSchema) {
			return err
		}
		return e.cfg.Erasures.ReplaceSetAside(ctx, o.Key, out)
	}
	return nil
}

// scan returns a finding for each partition of which keep refuses rows. A damaged file may have some, so it has a
// finding beside the error.
func (e *erasure) scan(ctx context.Context, f table.File, open func() (io.ReadCloser, error),
	keep filter) ([]metadata.Finding, error) {
	file, bytes, err := e.download(f.Bytes, open)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := e.admit(ctx, bytes); err != nil {
		return nil, err
	}
	defer e.cfg.Limits.Memory.Release(datafile.MaxMemory)

	found := map[int32]metadata.Finding{}
	err = datafile.ScanKeys(ctx, file, bytes, func(partition int32, offset int64, key []byte) bool {
		if !keep(partition, offset, key) {
			hit := cmp.Or(found[partition],
				metadata.Finding{Partition: partition, Broker: metadata.NoBroker, Name: f.Key, FirstOffset: offset})
			hit.Records++
			hit.FirstOffset, hit.LastOffset = min(hit.FirstOffset, offset), max(hit.LastOffset, offset)
			found[partition] = hit
		}
		return true
	})
	if isLost(err) {
		return []metadata.Finding{{Broker: metadata.NoBroker, Name: f.Key}}, err
	}
	return slices.Collect(maps.Values(found)), err
}

func (e *erasure) ReadVersion(ctx context.Context, key string, open func() (io.ReadCloser, error),
	clean map[string]bool) (*metadata.Finding, error) {
	sum := &metadata.Finding{Broker: metadata.NoBroker, Name: key}
	if table.IsMetadata(key) {
		if has, err := mayHaveBounds(key, open, clean); !has {
			return nil, err
		}
		return sum, nil
	}

	// No engine reads a version, so the erasure's end protects nothing in it.
	found, err := e.scan(ctx, table.File{Key: key, Bytes: fullBytes}, open, planErasure(table.SetAside, nil, e.Matches))
	if len(found) == 0 {
		return nil, err
	}
	sum.FirstOffset = found[0].FirstOffset
	for _, f := range found {
		sum.Records += f.Records
		sum.FirstOffset, sum.LastOffset = min(sum.FirstOffset, f.FirstOffset), max(sum.LastOffset, f.LastOffset)
	}
	return sum, nil
}

// mayHaveBounds reports whether an object is a manifest that is damaged, or names a file that is not clean.
func mayHaveBounds(key string, open func() (io.ReadCloser, error), clean map[string]bool) (bool, error) {
	if !strings.HasPrefix(path.Base(key), "m") {
		return false, nil
	}
	body, err := open()
	if err != nil {
		return false, err
	}
	defer body.Close()
	data, err := io.ReadAll(body)
	if err != nil {
		return false, err
	}
	entries, damage := iceberg.ReadManifest(data)
	return damage != nil || slices.ContainsFunc(entries, func(entry iceberg.Entry) bool {
		return entry.Status != iceberg.Deleted &&
			!clean[path.Join(path.Dir(key), "../data", path.Base(entry.File.Path))]
	}), nil
}
