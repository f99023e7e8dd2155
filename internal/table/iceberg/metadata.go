// Package iceberg encodes and decodes the metadata of unpartitioned Iceberg tables of format version 2: metadata
// files, manifest lists and manifests. It does no I/O.
package iceberg

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

const formatVersion = 2

// A Location is what engines put before an object's key: "s3://BUCKET/" or "s3://BUCKET/PREFIX/".
type Location string

// Path returns the URL of an object.
func (l Location) Path(key string) string { return string(l) + key }

// Key is the inverse of Path.
func (l Location) Key(path string) string { return strings.TrimPrefix(path, string(l)) }

// Metadata is a metadata file, without the members that are constant or follow from these.
type Metadata struct {
	UUID               string            `json:"table-uuid"`
	Location           string            `json:"location"`
	LastSequenceNumber int64             `json:"last-sequence-number"`
	LastUpdatedMs      int64             `json:"last-updated-ms"`
	LastColumnID       int               `json:"last-column-id"`
	CurrentSchemaID    int               `json:"current-schema-id"`
	Schemas            []EncodedSchema   `json:"schemas"`
	Properties         map[string]string `json:"properties"`
	Snapshots          []Snapshot        `json:"snapshots"` // oldest first; the last is current
}

// A Snapshot is the set of a table's data files at one time.
type Snapshot struct {
	ID             int64   `json:"snapshot-id"`
	ParentID       int64   `json:"parent-snapshot-id,omitempty"`
	SequenceNumber int64   `json:"sequence-number"`
	TimestampMs    int64   `json:"timestamp-ms"`
	ManifestList   string  `json:"manifest-list"` // a path
	Summary        Summary `json:"summary"`
	SchemaID       int     `json:"schema-id"`
}

// A Summary says what a snapshot has changed. Engines plan with its totals.
type Summary struct {
	Operation       string `json:"operation"`
	AddedFiles      int64  `json:"added-data-files,string,omitempty"`
	AddedRows       int64  `json:"added-records,string,omitempty"`
	AddedBytes      int64  `json:"added-files-size,string,omitempty"`
	RemovedFiles    int64  `json:"deleted-data-files,string,omitempty"`
	RemovedRows     int64  `json:"deleted-records,string,omitempty"`
	RemovedBytes    int64  `json:"removed-files-size,string,omitempty"`
	Files           int64  `json:"total-data-files,string"`
	Rows            int64  `json:"total-records,string"`
	Bytes           int64  `json:"total-files-size,string"`
	DeleteFiles     int64  `json:"total-delete-files,string"`
	PositionDeletes int64  `json:"total-position-deletes,string"`
	EqualityDeletes int64  `json:"total-equality-deletes,string"`
}

// Current returns the current snapshot, or nil if there is none.
func (m *Metadata) Current() *Snapshot {
	if len(m.Snapshots) == 0 {
		return nil
	}
	return &m.Snapshots[len(m.Snapshots)-1]
}

type object = map[string]any

// Encode returns the metadata file.
func (m Metadata) Encode() ([]byte, error) {
	// Engines take neither null for a list, nor, in older versions, a missing current-snapshot-id.
	m.Snapshots = append([]Snapshot{}, m.Snapshots...)
	type logEntry struct {
		ID          int64 `json:"snapshot-id"`
		TimestampMs int64 `json:"timestamp-ms"`
	}
	current, refs, log := int64(-1), object{}, []logEntry{}
	if s := m.Current(); s != nil {
		current, refs["main"] = s.ID, object{"snapshot-id": s.ID, "type": "branch"}
	}
	for _, s := range m.Snapshots {
		log = append(log, logEntry{s.ID, s.TimestampMs})
	}
	return json.Marshal(struct {
		FormatVersion int `json:"format-version"`
		Metadata
		CurrentSnapshotID  int64      `json:"current-snapshot-id"`
		Refs               object     `json:"refs"`
		SnapshotLog        []logEntry `json:"snapshot-log"`
		MetadataLog        []object   `json:"metadata-log"`
		PartitionSpecs     []object   `json:"partition-specs"`
		DefaultSpecID      int        `json:"default-spec-id"`
		LastPartitionID    int        `json:"last-partition-id"`
		SortOrders         []object   `json:"sort-orders"`
		DefaultSortOrderID int        `json:"default-sort-order-id"`
	}{
		FormatVersion: formatVersion, Metadata: m, CurrentSnapshotID: current, Refs: refs, SnapshotLog: log,
		MetadataLog:     []object{},
		PartitionSpecs:  []object{{"spec-id": 0, "fields": []object{}}},
		LastPartitionID: 999, // partition fields would begin at 1000
		SortOrders:      []object{{"order-id": 0, "fields": []object{}}},
	})
}

// ParseMetadata decodes what Encode has returned.
func ParseMetadata(data []byte) (*Metadata, error) {
	var file struct {
		FormatVersion int `json:"format-version"`
		Metadata
	}
	if err := json.Unmarshal(data, &file); err != nil {
		return nil, fmt.Errorf("iceberg: metadata file: %w", err)
	}
	if file.FormatVersion != formatVersion || len(file.Schemas) == 0 {
		return nil, errors.New("iceberg: not a metadata file of format version 2")
	}
	return &file.Metadata, nil
}

// An EncodedSchema is a Schema as Iceberg's JSON has it.
type EncodedSchema struct {
	Type   string          `json:"type"`
	ID     int             `json:"schema-id"`
	Fields json.RawMessage `json:"fields"`
}

// Encode returns the schema as engines see it. Equal schemas give equal bytes.
func (s Schema) Encode() EncodedSchema {
	fields, _ := json.Marshal(encodeFields(s.Fields)) // strings, integers and booleans cannot fail
	return EncodedSchema{Type: string(Struct), ID: s.ID, Fields: fields}
}

func encodeFields(fields []Field) []object {
	encoded := make([]object, len(fields))
	for i, f := range fields {
		encoded[i] = object{"id": f.ID, "name": f.Name, "required": f.Required, "type": encodeType(f)}
	}
	return encoded
}

func encodeType(f Field) any {
	switch f.Kind {
	case Decimal:
		return fmt.Sprintf("decimal(%d, %d)", f.Precision, f.Scale)
	case Struct:
		return object{"type": Struct, "fields": encodeFields(f.Fields)}
	case List:
		e := f.Fields[0]
		return object{"type": List, "element-id": e.ID, "element": encodeType(e), "element-required": e.Required}
	case Map:
		k, v := f.Fields[0], f.Fields[1]
		return object{"type": Map, "key-id": k.ID, "key": encodeType(k),
			"value-id": v.ID, "value": encodeType(v), "value-required": v.Required}
	default:
		return f.Kind
	}
}
