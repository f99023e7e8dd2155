package commit

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/internal/table/iceberg"
)

// A Change is all that decides the next version of a table's metadata.
type Change struct {
	Table    table.Table
	Location iceberg.Location
	Nonce    uuid.UUID // random: gives the snapshot id and the keys
	Now      time.Time

	Base      *iceberg.Metadata  // nil: begin anew, without the earlier snapshots
	Manifests []iceberg.Manifest // of Base's current snapshot
	// Entries reads one of Manifests. Plan asks only for those that it needs, and does not modify the result.
	Entries func(iceberg.Manifest) ([]iceberg.Entry, error)
	// Unaffected reports whether a manifest is known to have none of Remove. It may be nil.
	Unaffected func(iceberg.Manifest) bool
	// RemovedFrom has the sequence numbers of the commits that added Remove. It only decides where to look first.
	RemovedFrom []int64

	Add        iter.Seq2[iceberg.DataFile, error] // nil: none
	Remove     []string                           // keys of data files
	Deletes    Deletes                            // of a latest-value table, if there is something to add or remove
	Retention  time.Duration                      // of a snapshot, from when it stopped being current
	Properties map[string]string
}

// Deletes are the delete files of a snapshot.
type Deletes struct {
	Kept    []iceberg.Entry
	Add     []DeleteFile
	Retired []string // keys
}

// A DeleteFile is yet to be uploaded.
type DeleteFile struct {
	DataKey, Kind string
	Rows          int64
	Data          []byte
}

// A Version is the result of a Change.
type Version struct {
	Metadata  *iceberg.Metadata
	Key       string             // of the metadata file
	Manifests []iceberg.Manifest // of the current snapshot
	Objects   map[string][]byte  // to be written, by key
	Retired   []string           // keys that the previous snapshot named, and the current one does not
	Deletes   map[string]int64   // the rows of the delete files among Objects
	Early     bool               // snapshots are gone before the end of their retention, so queries may still use them
}

type planner struct {
	Change
	next   Version
	schema iceberg.EncodedSchema
}

// Plan returns the next version. It does no I/O of its own, and holds the entries of two manifests at most. It returns
// table.ErrConflict if a file to remove is not in the current snapshot.
func Plan(c Change) (Version, error) {
	p := planner{Change: c, schema: c.Table.Schema.Encode()}
	m := &iceberg.Metadata{UUID: c.Table.UUID.String(), Location: tableLocation(c.Location, &c.Table)}
	if c.Base != nil {
		*m = *c.Base
	}
	p.next = Version{Metadata: m, Manifests: c.Manifests, Objects: map[string][]byte{}, Early: c.Base == nil}
	m.Properties, m.LastSequenceNumber = c.Properties, c.Table.Sequence
	m.LastUpdatedMs = max(c.Now.UnixMilli(), m.LastUpdatedMs+1) // time travel needs an order, whatever the clocks say

	changesFiles := c.Add != nil || len(c.Remove) > 0
	if changesFiles || c.Base == nil {
		m.LastSequenceNumber++
		m.CurrentSchemaID, m.LastColumnID = p.schema.ID, c.Table.Schema.LastFieldID
		if n := len(m.Schemas); n == 0 || m.Schemas[n-1].ID != p.schema.ID {
			m.Schemas = append(slices.Clip(m.Schemas), p.schema)
		}
	}
	if changesFiles {
		if err := p.addSnapshot(); err != nil {
			return Version{}, err
		}
	}
	p.expire()

	data, err := m.Encode()
	p.next.Key = p.addObject(fmt.Sprintf("%05d", versionOf(c.Table.MetadataKey)+1), "metadata.json", data)
	return p.next, err
}

func tableLocation(l iceberg.Location, t *table.Table) string {
	return l.Path(strings.TrimSuffix(t.Prefix(), "/"))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksumTag is a part of the keys of metadata. Neither JSON nor deflated Avro has a checksum, and damage that went
// unnoticed would be copied into every later version.
func checksumTag(data []byte) string { return table.ChecksumTag(crc32.Checksum(data, castagnoli)) }

func (p *planner) addObject(kind, extension string, data []byte) (key string) {
	key = fmt.Sprintf("%smetadata/%s-%x%s%s", p.Table.Prefix(), kind, p.Nonce[:], checksumTag(data), extension)
	p.next.Objects[key] = data
	return key
}

func (p *planner) addSnapshot() error {
	m := p.next.Metadata
	parent := cmp.Or(m.Current(), &iceberg.Snapshot{})
	id := (binary.BigEndian.Uint64(p.Nonce[:]) ^ binary.BigEndian.Uint64(p.Nonce[8:])) >> 1
	w := manifestWriter{planner: p, snapshot: iceberg.Snapshot{ID: max(int64(id), 1), ParentID: parent.ID,
		SequenceNumber: m.LastSequenceNumber, TimestampMs: m.LastUpdatedMs, SchemaID: p.schema.ID}}
	manifests, err := w.write()
	if err != nil {
		return err
	}

	s := w.snapshot
	s.Summary = summarize(parent.Summary, w.added, w.removed)
	s.Summary.DeleteFiles, s.Summary.PositionDeletes = w.deletes.files, w.deletes.rows
	if len(p.Deletes.Add)+len(p.Deletes.Retired) > 0 {
		s.Summary.Operation = "overwrite"
	}
	list, err := iceberg.WriteManifestList(&s, manifests)
	s.ManifestList = p.Location.Path(p.addObject("snap", "avro", list))
	if p.Table.Widening && parent.SequenceNumber > p.Table.PinnedSequence { // it has nulls in place of values
		m.Snapshots = m.Snapshots[:len(m.Snapshots)-1]
	}
	m.Snapshots, p.next.Manifests = append(slices.Clip(m.Snapshots), s), manifests
	p.next.Retired = append(p.next.Retired, p.Remove...)
	if parent.ID != 0 {
		p.next.Retired = append(p.next.Retired, p.Location.Key(parent.ManifestList))
	}
	return err
}

type totals struct{ files, rows, bytes int64 }

func (t *totals) add(f iceberg.DataFile) {
	*t = totals{t.files + 1, t.rows + f.Rows, t.bytes + f.Bytes}
}

func summarize(parent iceberg.Summary, added, removed totals) iceberg.Summary {
	operation := "overwrite"
	switch {
	case removed.files == 0:
		operation = "append"
	case added.files == 0:
		operation = "delete"
	case added.rows == removed.rows: // a rewrite only ever leaves rows out
		operation = "replace"
	}
	return iceberg.Summary{Operation: operation,
		AddedFiles: added.files, RemovedFiles: removed.files, Files: parent.Files + added.files - removed.files,
		AddedRows: added.rows, RemovedRows: removed.rows, Rows: parent.Rows + added.rows - removed.rows,
		AddedBytes: added.bytes, RemovedBytes: removed.bytes, Bytes: parent.Bytes + added.bytes - removed.bytes}
}
