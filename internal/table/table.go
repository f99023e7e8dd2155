// Package table has the values and pure rules of the Iceberg tables that copy topics.
package table

import (
	"fmt"
	"strings"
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
func TopicPrefix(topic metadata.TopicID) string { return Prefix + topic.String() + "/" }

// ParseKey returns the topic and the table of an object, and false if the key is not below a table's prefix.
func ParseKey(key string) (topic metadata.TopicID, id uuid.UUID, ok bool) {
	parts := strings.SplitN(key, "/", 4)
	if len(parts) < 4 {
		return topic, id, false
	}
	topicID, _ := uuid.Parse(parts[1]) // what is no UUID fails the comparison below
	id, _ = uuid.Parse(parts[2])
	t := Table{ID: id, Topic: topicID}
	return t.Topic, id, strings.HasPrefix(key, t.Prefix())
}

// ChecksumTag returns the part of an object's key that states its CRC32C. JSON, deflated Avro and Parquet's footers
// have no checksum of their own.
func ChecksumTag(crc32c uint32) string { return fmt.Sprintf("-%08x.", crc32c) }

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
	// Sequence is at least the last sequence number used. The next snapshot has Sequence+1. It jumps after a restore.
	Sequence    int64
	CommittedAt time.Time // zero before the first commit
	Revision    uuid.UUID // replaced whenever claims, positions or files change
	HasStaged   bool      // files wait for a commit
	Deleted     bool      // the topic is deleted or archived, and can be restored
	Purged      bool      // the topic is gone for good: the table is to be dropped
	// Unchecked says that Postgres was restored or failed over, and no listing has confirmed the objects since.
	Unchecked bool
	// Stale says that the metadata file names discarded objects. The next commit must be an [Edit.Full].
	Stale bool
}

// Readable reports whether the metadata file may be given to engines.
func (t *Table) Readable() bool { return t.MetadataKey != "" && !t.Unchecked && !t.Stale }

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
	Sequence         int64     // of the commit that added it; 0: none did. Writes ignore it
}
