package rewrite

import (
	"context"
	"errors"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"varve/internal/table"
	"varve/internal/table/iceberg"
	"varve/metadata"
)

func (e *erasure) ReadVersion(ctx context.Context, key string, open func() (io.ReadCloser, error),
	clean map[string]bool) (*metadata.Finding, error) {
	_, owner, _ := table.ParseKey(key)
	t, err := e.cfg.Store.Get(ctx, table.Table{Topic: e.Topic, ID: owner})
	if errors.Is(err, table.ErrNotFound) {
		t.Schema = table.BaseSchema()
	} else if err != nil {
		return nil, err
	}
	// Nothing tells any more whether the name of such a column was inferred, and from which record.
	known := t.Schema.IDs()
	isDropped := func(id int) bool { return !known[id] }

	sum := &metadata.Finding{Broker: metadata.NoBroker, Name: key}
	if table.IsMetadata(key) {
		if has, err := mayHaveErased(key, open, clean, isDropped); !has {
			return nil, err
		}
		return sum, nil
	}

	// No engine reads a version, so the erasure's end protects nothing in it.
	version := table.Object{File: table.File{Key: key, Bytes: fullBytes}, State: table.SetAside}
	file, err := e.scan(ctx, version, open, nil)
	if len(file.found) == 0 && !slices.ContainsFunc(file.leaves, isDropped) {
		return nil, err
	}
	for i, f := range file.found {
		if sum.Records += f.Records; i == 0 || f.FirstOffset < sum.FirstOffset {
			sum.FirstOffset = f.FirstOffset
		}
		sum.LastOffset = max(sum.LastOffset, f.LastOffset)
	}
	return sum, nil
}

// fieldID finds the columns in a metadata file, and in a manifest's header, which is not compressed.
var fieldID = regexp.MustCompile(`"id":(\d+)`)

// mayHaveErased reports whether metadata names a dropped column, or is a manifest that is damaged or has the bounds of
// a file that is not clean.
func mayHaveErased(key string, open func() (io.ReadCloser, error), clean map[string]bool,
	isDropped func(id int) bool) (bool, error) {
	if strings.HasPrefix(path.Base(key), "snap") {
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
	for _, match := range fieldID.FindAllSubmatch(data, -1) {
		if id, _ := strconv.Atoi(string(match[1])); isDropped(id) {
			return true, nil
		}
	}
	if path.Ext(key) != ".avro" {
		return false, nil
	}
	entries, damage := iceberg.ReadManifest(data)
	return damage != nil || slices.ContainsFunc(entries, func(entry iceberg.Entry) bool {
		return entry.Status != iceberg.Deleted &&
			!clean[path.Join(path.Dir(key), "../data", path.Base(entry.File.Path))]
	}), nil
}
