package iceberg

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
)

// A Status says what the snapshot that wrote a manifest did to a data file.
type Status int32

// The statuses.
const (
	Existing Status = iota
	Added
	Deleted
)

// An Entry is a data file in a manifest. Nothing is left to be inherited from the manifest list.
type Entry struct {
	Status     Status `avro:"status"`
	SnapshotID int64  `avro:"snapshot_id"` // that added the file, or deleted it
	// Both sequence numbers are that of the snapshot that added the file.
	SequenceNumber     int64    `avro:"sequence_number"`
	FileSequenceNumber int64    `avro:"file_sequence_number"`
	File               DataFile `avro:"data_file"`
}

// A DataFile describes a Parquet file.
type DataFile struct {
	Content      int32            `avro:"content"`
	Path         string           `avro:"file_path"`
	Format       string           `avro:"file_format"`
	Partition    struct{}         `avro:"partition"`
	Rows         int64            `avro:"record_count"`
	Bytes        int64            `avro:"file_size_in_bytes"`
	ColumnSizes  []Metric[int64]  `avro:"column_sizes"`
	ValueCounts  []Metric[int64]  `avro:"value_counts"`
	NullCounts   []Metric[int64]  `avro:"null_value_counts"`
	NaNCounts    []Metric[int64]  `avro:"nan_value_counts"`
	LowerBounds  []Metric[[]byte] `avro:"lower_bounds"`
	UpperBounds  []Metric[[]byte] `avro:"upper_bounds"`
	SplitOffsets []int64          `avro:"split_offsets"`
}

// PositionDeletes is the Content of a delete file, and of a manifest of such files.
const PositionDeletes = 1

// The field ids of a position delete file.
const (
	FieldFilePath = 2147483546
	FieldPosition = 2147483545
)

// NewDeleteFile describes a Parquet file that deletes rows of one data file. Engines find that by the bounds.
func NewDeleteFile(path string, size, rows int64, dataPath string) DataFile {
	bounds := map[int][]byte{FieldFilePath: []byte(dataPath)}
	f := NewDataFile(path, size, Metrics{Rows: rows, LowerBounds: bounds, UpperBounds: bounds})
	f.Content = PositionDeletes
	return f
}

// A Metric is a count or bound of one column.
type Metric[V any] struct {
	FieldID int `avro:"key"`
	Value   V   `avro:"value"`
}

// NewDataFile describes a Parquet file of size bytes.
func NewDataFile(path string, size int64, m Metrics) DataFile {
	return DataFile{Path: path, Format: "PARQUET", Rows: m.Rows, Bytes: size, SplitOffsets: m.SplitOffsets,
		ColumnSizes: byFieldID(m.ColumnSizes), ValueCounts: byFieldID(m.ValueCounts),
		NullCounts: byFieldID(m.NullCounts), NaNCounts: byFieldID(m.NaNCounts),
		LowerBounds: byFieldID(m.LowerBounds), UpperBounds: byFieldID(m.UpperBounds)}
}

func byFieldID[V any](m map[int]V) []Metric[V] {
	metrics := make([]Metric[V], 0, len(m))
	for _, id := range slices.Sorted(maps.Keys(m)) {
		metrics = append(metrics, Metric[V]{id, m[id]})
	}
	return metrics
}

// A Manifest is an entry of a manifest list.
type Manifest struct {
	Path              string `avro:"manifest_path"`
	Bytes             int64  `avro:"manifest_length"`
	SpecID            int32  `avro:"partition_spec_id"`
	Content           int32  `avro:"content"`
	SequenceNumber    int64  `avro:"sequence_number"`
	MinSequenceNumber int64  `avro:"min_sequence_number"`
	SnapshotID        int64  `avro:"added_snapshot_id"`
	AddedFiles        int    `avro:"added_files_count"`
	ExistingFiles     int    `avro:"existing_files_count"`
	DeletedFiles      int    `avro:"deleted_files_count"`
	AddedRows         int64  `avro:"added_rows_count"`
	ExistingRows      int64  `avro:"existing_rows_count"`
	DeletedRows       int64  `avro:"deleted_rows_count"`
	Partitions        []any  `avro:"partitions"` // always empty
}

// LiveFiles returns the number of entries that are not Deleted.
func (m Manifest) LiveFiles() int { return m.AddedFiles + m.ExistingFiles }

// WriteManifest encodes a manifest that snapshot s adds. The caller sets the Path of its description.
func WriteManifest(schema EncodedSchema, s *Snapshot, entries []Entry) (Manifest, []byte, error) {
	m := Manifest{SnapshotID: s.ID, SequenceNumber: s.SequenceNumber, MinSequenceNumber: s.SequenceNumber,
		Partitions: []any{}}
	content := "data"
	for _, e := range entries {
		if m.Content = e.File.Content; m.Content == PositionDeletes {
			content = "deletes"
		}
		switch e.Status {
		case Added:
			m.AddedFiles++
			m.AddedRows += e.File.Rows
		case Existing:
			m.ExistingFiles++
			m.ExistingRows += e.File.Rows
			m.MinSequenceNumber = min(m.MinSequenceNumber, e.SequenceNumber)
		case Deleted:
			m.DeletedFiles++
			m.DeletedRows += e.File.Rows
		}
	}
	text, err := json.Marshal(schema)
	if err != nil {
		return m, nil, err
	}
	data, err := writeAvro(entrySchema(), entries, map[string]string{"schema": string(text),
		"schema-id": strconv.Itoa(schema.ID), "partition-spec": "[]", "partition-spec-id": "0", "content": content})
	m.Bytes = int64(len(data))
	return m, data, err
}

// WriteManifestList encodes the manifest list of s.
func WriteManifestList(s *Snapshot, manifests []Manifest) ([]byte, error) {
	parent := "null"
	if s.ParentID != 0 {
		parent = strconv.FormatInt(s.ParentID, 10)
	}
	return writeAvro(manifestSchema(), manifests, map[string]string{"snapshot-id": strconv.FormatInt(s.ID, 10),
		"parent-snapshot-id": parent, "sequence-number": strconv.FormatInt(s.SequenceNumber, 10)})
}

// ReadManifest decodes what WriteManifest has returned.
func ReadManifest(data []byte) ([]Entry, error) { return readAvro[Entry](data) }

// ReadManifestList decodes what WriteManifestList has returned.
func ReadManifestList(data []byte) ([]Manifest, error) { return readAvro[Manifest](data) }
