// Package table has the values and pure rules of the Iceberg tables that copy topics.
package table

import (
	"time"

	"github.com/google/uuid"

	"varve/internal/table/iceberg"
	"varve/metadata"
)

// Namespace is the catalog's namespace of all tables.
const Namespace = "topics"

// Prefix begins the keys of all objects of tables.
const Prefix = "tables/"

// TopicPrefix begins the keys of every table that a topic has ever had.
func TopicPrefix(topic metadata.TopicID) string { return Prefix + uuid.UUID(topic).String() + "/" }

// A Table is the copy of one topic.
type Table struct {
	ID    uuid.UUID // Iceberg's table-uuid
	Topic metadata.TopicID
	// Fence is replaced when work that has begun must not be committed. It is random, since Postgres may lose commits.
	Fence  uuid.UUID
	Infer  bool           // JSON without a schema gets columns
	Schema iceberg.Schema // may be ahead of the one in the metadata file
	// MetadataKey names the current metadata file. It is empty before the first commit.
	MetadataKey string
}

// Prefix begins the keys of the table's objects.
func (t *Table) Prefix() string { return TopicPrefix(t.Topic) + t.ID.String() + "/" }

// A Range is the offsets [Start, End) of a partition.
type Range struct {
	Partition  int32
	Start, End int64
}

// A File is a Parquet file with one row for each committed record of its ranges.
type File struct {
	Key              string
	Ranges           []Range // sorted and disjoint
	Bytes            int64
	Rows, BadRows    int64
	MinTime, MaxTime time.Time // of the records
}
