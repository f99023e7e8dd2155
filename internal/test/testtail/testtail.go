// Package testtail reads the directories of tail objects in a file:// bucket, by docs/internals/format/tail-object.md.
// It shares no code with Varve.
package testtail

import (
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/google/uuid"
)

// A Slice is the offsets [Base, End) of a partition in the object at Path.
type Slice struct {
	Path      string
	Topic     uuid.UUID
	Partition int
	Base      int64 `json:"base_offset"`
	End       int64 `json:"end_offset"`
}

// Slices are sorted by their first offsets.
type Slices []Slice

// Read returns the slices with records in the bucket at dir.
func Read(dir string) (all Slices, err error) {
	const headerBytes = 16
	paths, err := filepath.Glob(dir + "/tail/*/*/0*")
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		var directory struct{ Slices Slices }
		packed := bytes.NewReader(data[min(headerBytes, len(data)):])
		if err := errors.Join(err, json.NewDecoder(flate.NewReader(packed)).Decode(&directory)); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		for _, s := range directory.Slices {
			if s.Path = path; s.Base < s.End {
				all = append(all, s)
			}
		}
	}
	slices.SortFunc(all, func(a, b Slice) int { return cmp.Compare(a.Base, b.Base) })
	return all, err
}

// End returns up to where the slices have a partition without a gap, from an offset on.
func (all Slices) End(topic uuid.UUID, partition int, from int64) int64 {
	for _, s := range all {
		if s.Topic == topic && s.Partition == partition && s.Base <= from {
			from = max(from, s.End)
		}
	}
	return from
}
