package erase

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"varve/internal/bucket/objstore"
	"varve/internal/bucket/skipindex"
	"varve/metadata"
	"varve/tiering/internal/segment"
)

// A key filter can confirm a guessed key, so it has to go like the records. It is a part of the .idx object, which the
// sweeper deletes with the .log. This file is for indexes that outlast their records.

// logOfIndex returns the key of the .log object that belongs to an .idx object.
func logOfIndex(key string) (log string, isIndex bool) {
	name, isIndex := strings.CutSuffix(key, ".idx")
	return name + ".log", isIndex && !isTable(key)
}

// filterMatches reports whether an .idx object exists, and has a key filter that does not exclude the keys.
func (j *erasureJob) filterMatches(ctx context.Context, open func() (io.ReadCloser, error)) (matches bool, err error) {
	err = j.limits.read(ctx, func(charge func(int) error) error {
		body, err := open()
		if err != nil {
			return err
		}
		defer func() { _ = body.Close() }()
		data, err := io.ReadAll(body)
		if err != nil {
			return err
		}
		matches = skipindex.Reveals(ctx, data, j.hashesUnder)
		return charge(len(data))
	})
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	return matches, err
}

// checkLoneIndex returns an error if a segment whose .log is missing has a filter with the keys. It does not doom the
// segment: the .log may have a noncurrent version that is the last copy of other records.
func (j *erasureJob) checkLoneIndex(ctx context.Context, row *metadata.RemoteSegment, missing error) error {
	if j.DryRun {
		return nil
	}
	key := segment.IdxKey(row)
	matches, err := j.filterMatches(ctx, func() (io.ReadCloser, error) {
		return j.state.Config.Bucket.Get(ctx, key, 0, -1)
	})
	if err != nil || !matches {
		return err
	}
	return fmt.Errorf("the key filter in %s may have the keys: delete that object, or put its records back (%w)", key,
		missing)
}

// inspectIndex is inspect for a version of an index. It needs those of its .log inspected.
func (e *versionEraser) inspectIndex(ctx context.Context, v objstore.ObjectVersion,
	log string) (*metadata.Finding, error) {
	if e.found[log] == nil && (v.Current || e.cleanFiles[log]) || v.Current && e.j.DryRun || e.j.cleanVersions[v] {
		return nil, nil
	}
	matches, err := e.j.filterMatches(ctx, func() (io.ReadCloser, error) {
		return e.bucket.GetVersion(ctx, v.Key, v.ID)
	})
	if objstore.IsFinal(err) || matches && err == nil {
		return &metadata.Finding{Partition: e.tp.Partition, Broker: metadata.NoBroker, Name: v.Key}, nil
	}
	e.j.cleanVersions[v] = err == nil
	return nil, err
}
