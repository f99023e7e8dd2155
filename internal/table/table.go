// Package table has the values and pure rules of the Iceberg tables that copy topics.
package table

import (
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/table/iceberg"
	"varve/metadata"
)

// The catalog's namespaces: of the tables with all records, and with the current row of each key.
const (
	Namespace       = "topics"
	LatestNamespace = "latest"
)

// Prefix begins the keys of all objects of tables.
const Prefix = "tables/"

// These begin the names of a latest-value table's delete files. A data file has at most one of each. See latest.File.
const (
	SupersededDeletes = "superseded"
	HiddenDeletes     = "hidden"
)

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

// Decoding has the settings that only a rebuild changes.
type Decoding struct {
	Infer            bool   // JSON without a schema gets columns
	Subject, Message string // of the schema of values without an id
}

// A Table is a copy of a topic. A topic has at most one for each combination of Latest and Successor.
type Table struct {
	ID        uuid.UUID
	Topic     metadata.TopicID
	TopicName string    // for a deleted topic the one that it had, not the hidden one
	Latest    bool      // engines see only the current row of each key
	Successor bool      // a rebuild fills it, and it then replaces the table that engines see
	UUID      uuid.UUID // Iceberg's table-uuid, which a successor inherits
	Decoding
	Legacy bool // begun below feature.TableRebuilds: JSON is decoded as older brokers do
	Maintenance
	// Fence is replaced when work that has begun must not be committed. It is random, since Postgres may lose commits.
	Fence  uuid.UUID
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

	// While it is Widening, engines get this earlier metadata file. The key is empty after an erasure or a repair.
	PinnedKey      string
	PinnedSequence int64
	HasSuccessor   bool
	Paused         bool  // it takes no records, so that its successor can overtake it
	MayLack        int64 // how many LackingRows a user has accepted
	Snapshots      Snapshots
}

// Maintenance is the work that is left after a change of columns or a rebuild. What adds any replaces the Fence.
type Maintenance struct {
	Building     bool   // its history is incomplete, and engines do not see it
	Rewriting    bool   // files may have columns that the schema has replaced or dropped
	Widening     bool   // those have values
	RewriteAfter string // the key up to which they have none
	// LackingRows of a successor are those that it would drop, since the log no longer has them. Of a served
	// latest-value table, they are the most tombstones that were in files which it has lost.
	LackingRows int64
}

// RewriteProgress estimates the share of the files up to RewriteAfter, whose names are random.
func (m Maintenance) RewriteProgress() float64 {
	n, _ := strconv.ParseUint(fmt.Sprintf("%.4s", path.Base(m.RewriteAfter)), 16, 16) // 0 before the first
	return float64(n) / (1 << 16)
}

// Snapshots says how far time travel goes.
type Snapshots struct {
	Oldest time.Time     // zero: none, or unknown
	MaxGap time.Duration // between two from which others were thinned out
}

// Namespace returns that of the catalog.
func (t *Table) Namespace() string {
	if t.Latest {
		return LatestNamespace
	}
	return Namespace
}

// Label tells the tables of a topic apart, in logs.
func (t *Table) Label(topic string) string {
	if t.Latest {
		topic += " (latest)"
	}
	if t.Successor {
		topic += " (rebuild)"
	}
	return topic
}

// ServedKey returns the metadata file that engines get. It is empty while none gives right answers.
func (t *Table) ServedKey() string {
	switch {
	case !t.Readable() || t.Building || t.Successor:
		return ""
	case t.Widening:
		return t.PinnedKey
	}
	return t.MetadataKey
}

// Readable reports whether the objects that the metadata file names are known to exist.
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
	RestRows         int64     // with RestColumn. Reads leave it 0
	MinTime, MaxTime time.Time // of the records
	Sequence         int64     // of the commit that added it; 0: none did. Writes ignore it
}
