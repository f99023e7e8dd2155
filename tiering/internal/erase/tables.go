package erase

import (
	"context"
	"errors"
	"io"
	"strings"

	"varve/internal/bucket/objstore"
	"varve/internal/table"
	"varve/metadata"
)

// The leader of partition 0 erases in the topic's tables, also in those that were dropped, and have no committer.

func (j *erasureJob) tableRequest() table.ErasureRequest {
	return table.ErasureRequest{ID: j.ID, Topic: j.Topic, DryRun: j.DryRun, Matches: j.matchesKey,
		Progress: j.showProgress, Note: func(ctx context.Context, f metadata.Finding) error {
			return j.store.NoteFinding(ctx, j.ID, j.withMatches(f))
		}}
}

// eraseTables is the last step of a round.
func (j *erasureJob) eraseTables(ctx context.Context) error {
	p, err := j.state.Config.Partitions.Partition(metadata.TopicPartition{TopicID: j.Topic})
	if leads := err == nil && p.Leading(); !leads || j.tables == nil {
		return nil
	}
	return j.all.lock(j.Topic, tablesLock).do(ctx, func() error { return j.tables.Erase(ctx) })
}

// inspectTable is inspect for an object of a table. A listing has the data files before the manifests that name them.
func (e *versionEraser) inspectTable(ctx context.Context, v objstore.ObjectVersion) (found *metadata.Finding,
	err error) {
	if !v.Current && !e.j.cleanVersions[v] {
		found, err = e.j.tables.ReadVersion(ctx, v.Key,
			func() (io.ReadCloser, error) { return e.bucket.GetVersion(ctx, v.Key, v.ID) }, e.cleanFiles)
	}
	switch {
	case errors.Is(err, objstore.ErrNotFound): // a lifecycle rule has deleted it
		return nil, nil
	case objstore.IsFinal(err):
		return &metadata.Finding{Broker: metadata.NoBroker, Name: v.Key}, nil
	case found == nil && err == nil:
		e.j.cleanVersions[v], e.cleanFiles[v.Key] = true, true
	}
	return found, err
}

func isTable(key string) bool { return strings.HasPrefix(key, table.Prefix) }
