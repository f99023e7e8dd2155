package table

import (
	"context"
	"errors"
	"iter"
	"math"
	"time"

	"github.com/google/uuid"

	"varve/internal/table/iceberg"
	"varve/metadata"
)

// The refusals of a Store. Nothing has changed after one: read the table again, and begin anew.
var (
	ErrNotFound    = errors.New("the table does not exist")
	ErrFenced      = errors.New("the table was rebuilt, repaired or restored after this work began")
	ErrConflict    = errors.New("the table was changed concurrently")
	ErrOverlap     = errors.New("the offsets are already converted")
	ErrLeaderEpoch = errors.New("the partition's leader has changed")
	ErrLapsed      = errors.New("the upload took too long, and its object may be deleted")
)

// IsRefusal reports whether err is one of the refusals above.
func IsRefusal(err error) bool {
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrFenced) || errors.Is(err, ErrConflict) ||
		errors.Is(err, ErrOverlap) || errors.Is(err, ErrLeaderEpoch) || errors.Is(err, ErrLapsed)
}

// A State is a step in the life of an object.
type State int16

// The states, as Postgres stores them.
const (
	Intent   State = iota // may be uploaded until DeleteAt
	Staged                // a data file whose ranges are claimed, and which no snapshot has yet
	Live                  // in the current snapshot
	Retired               // only in older snapshots
	Doomed                // deleted from DeleteAt on
	SetAside              // as Doomed, but it has records that the log has lost, or may have
)

// An Object is a data file or a metadata file. Only data files have Ranges.
type Object struct {
	File
	Table    uuid.UUID
	State    State
	DeleteAt time.Time // zero if it is staged, live or retired
}

// A Filter selects objects. Zero fields select all.
type Filter struct {
	Prefix   string // of the keys: [Table.Prefix], [TopicPrefix] or a whole key
	States   []State
	DataOnly bool
	MaxBytes int64
	Overlaps []Range       // data files with an offset in one of these
	MinAge   time.Duration // for which they have been in their state
	After    string        // only greater keys
	NoRanges bool          // the caller needs no Ranges, which are most of a row
	// InLog leaves out the set-aside files whose Ranges may have offsets that the log has lost.
	InLog bool
}

// A Position is the state of a partition's log that conversions relied on.
type Position struct {
	Partition     int32   `json:"partition"`
	LeaderEpoch   int32   `json:"leader_epoch"`
	HighWatermark int64   `json:"high_watermark"`
	HistoryEnd    int64   `json:"history_end,omitempty"` // below it any broker may convert from the bucket
	Epochs        []Epoch `json:"epochs,omitempty"`      // the log's newest, to find where another log diverges
}

// An Epoch is a leader epoch and its first offset.
type Epoch struct {
	Epoch int32 `json:"epoch"`
	Start int64 `json:"start"`
}

// Claims is what has been converted.
type Claims struct {
	Ranges    []Range    // normalized
	Positions []Position // by partition
}

// NoTable is the Converted offset of a topic without such a table. It is above all others.
const NoTable int64 = math.MaxInt64

// Converted has the lowest offsets of a partition, from its log start on, that some table has yet to convert.
type Converted struct {
	All    int64 // of all tables of the topic, successors too
	Latest int64 // of its latest-value table, and that one's successor
}

// A Conversion is the result of converting some ranges.
type Conversion struct {
	File  *File   // uploaded under an intent; nil if there are no rows
	Empty []Range // without rows; a small file that ends where one begins gets it
	// Positions must have the partitions' current leader epochs. Within an epoch their offsets only grow.
	Positions []Position
	// Checked are the positions of [Claims] that the caller has compared with its log. A position of an earlier
	// epoch is only replaced if it is among them, since the previous leader may have staged more meanwhile.
	Checked []Position
}

// An Edit is one commit.
type Edit struct {
	MetadataKey string // the new metadata file; the previous one is doomed, after Grace
	Sequence    int64  // the last sequence number in it
	// Add become live: staged files (only Key is read), and intents. These are the metadata file, manifests and the
	// manifest list (Key and Bytes), and rewritten data files, whose Ranges must lie within those of Remove.
	Add []File
	// Remove are staged or live objects that snapshot Sequence does not name. They are retired. Those of their ranges
	// that neither Add nor Empty has are released, and converted again if the log has them.
	Remove []string
	Empty  []Range
	// Filled are claimed ranges without a file, which Add may have as well.
	Filled []Range
	// Full says that the metadata was made anew from the live data files. All other metadata objects are retired.
	Full bool
	// Kept are the ascending sequence numbers of the snapshots. What only others name is doomed, after Grace.
	Kept      []int64
	Snapshots Snapshots
	Unpin     bool // the pinned metadata file goes, too
	Grace     time.Duration
}

// A Discard takes objects out of a table without a commit. The ranges of its data files are released.
type Discard struct {
	Keys []string // missing or damaged objects of any kind; only staged, live and retired ones count
	// Ranges are released, and every file with an offset in them is discarded. Positions that end in one are
	// lowered to its start.
	Ranges   []Range
	SetAside bool          // the files may be the last copy of their records
	Grace    time.Duration // until they are deleted
}

// A Store keeps the state of all tables. It is safe for concurrent use, and every write may be repeated after an
// error. Writes fail while the history of Postgres is unsettled.
//
// Writes that take a Table return ErrNotFound if it was dropped, and ErrFenced if its Fence is out of date. They do
// not update it. The schemas that a Store returns are shared, and must not be modified.
type Store interface {
	// List returns all tables, in one query.
	List(ctx context.Context) ([]Table, error)
	// OfTopic returns the tables of a topic.
	OfTopic(ctx context.Context, topic metadata.TopicID) ([]Table, error)
	// Get returns the table with like's Topic and ID, or without an ID, with its Latest and Successor; or ErrNotFound.
	Get(ctx context.Context, like Table) (Table, error)
	// Create is Get without an ID. If there is none, it creates one with like's Decoding, Legacy and MayLack.
	// ErrNotFound: no such topic.
	Create(ctx context.Context, like Table) (Table, error)
	// Drop removes a table, if it exists, and dooms its objects.
	Drop(ctx context.Context, t Table) error
	// Evolve replaces t.Schema by next, whose ID is greater. ErrConflict: the table has another schema by now.
	// If a column gets a new field id, the table is Widening.
	Evolve(ctx context.Context, t Table, next iceberg.Schema) error
	// DropColumns is Evolve to a schema without some columns that no file fills. The table is Rewriting, and Stale.
	// ErrConflict: its Revision has changed.
	DropColumns(ctx context.Context, t Table, next iceberg.Schema) error
	// Reset discards all objects and ranges, and returns to the base columns, with t's Decoding and MayLack. The table
	// is Stale and Building.
	Reset(ctx context.Context, t Table, grace time.Duration) error
	// SaveMaintenance stores t.Maintenance, and raises MayLack to t's.
	SaveMaintenance(ctx context.Context, t Table) error
	// Promote has a successor take the place of its table, whose objects are doomed, after grace. It keeps that
	// table's LackingRows if they exceed its own MayLack.
	Promote(ctx context.Context, t Table, grace time.Duration) error
	// MarkChecked clears Unchecked, and raises Sequence above all that lost commits can have used.
	MarkChecked(ctx context.Context, t Table) error

	// Claims returns what is converted.
	Claims(ctx context.Context, t Table) (Claims, error)
	// ConvertedOffsets tells compaction what the tables still need. A table has converted nothing if only the settings
	// in Postgres have it so far, if it is Unchecked, or until a new leader has compared it with its log. A paused or
	// stuck one counts like any other. One that only a broker's file enables counts once it is created.
	ConvertedOffsets(ctx context.Context, tp metadata.TopicPartition) (Converted, error)
	// Intend records keys before their upload. Unless staged or committed within ttl, the objects are deleted.
	Intend(ctx context.Context, t Table, ttl time.Duration, keys ...string) error
	// Abandon dooms those of keys that are still intents. Their uploads must have ended.
	Abandon(ctx context.Context, keys ...string) error
	// Stage claims the ranges of c. t.Schema is the schema of the file; ErrFenced if the table never had it.
	// Other refusals: ErrOverlap, ErrLeaderEpoch, ErrLapsed.
	Stage(ctx context.Context, t Table, c Conversion) error
	// Commit applies e if t.MetadataKey is still the current one. Refusals: ErrConflict, ErrLapsed.
	Commit(ctx context.Context, t Table, e Edit) error
	// Discard applies d. It replaces the Fence, and the table is Stale if a snapshot names one of the objects.
	// A Latest table that loses rows begins anew, since it has dropped those that they superseded. Unless it is a
	// successor, its other data files are set aside while it is Building, and lost ones raise its LackingRows.
	Discard(ctx context.Context, t Table, d Discard) error
	// Trim releases the claims without a file that lie below both the log start and the partition's first file.
	Trim(ctx context.Context, t Table) error
	// IndexFiles adds the files of new commits to the index of offsets. That speeds up Trim and [Filter.Overlaps], and
	// changes no result. It writes nothing if there are none, and keeps its progress after an error.
	IndexFiles(ctx context.Context, t Table) error

	// Objects yields objects in the byte order of their keys. It reads them in pages, not at one moment, and holds
	// no connection while the caller works. An error is the last thing yielded.
	//
	// The staged and live data files of one table are found by index if MaxBytes or Overlaps is set. They then come
	// roughly in the order of their commits.
	Objects(ctx context.Context, f Filter) iter.Seq2[Object, error]
	// Adopt dooms, after grace, those objects of a listing (Key and Bytes) that have no row. It ignores keys that
	// [ParseKey] refuses.
	Adopt(ctx context.Context, listed []File, grace time.Duration) error
	// Due returns up to limit keys to delete, of all tables, dropped ones too. Each has been doomed for at least
	// standbyLag, so that no standby of Postgres can still take it for live. Objects from before a restore are not
	// due until it is accepted, nor set-aside files until a Latest table has inherited their tombstones.
	Due(ctx context.Context, standbyLag time.Duration, limit int) ([]string, error)
	// Forget removes the rows of objects that were due, and are deleted.
	Forget(ctx context.Context, keys []string) error
	// AuditCursor returns the key that was last saved for a job, or the empty one.
	AuditCursor(ctx context.Context, job string) (string, error)
	// SaveAuditCursor stores the key after which a job resumes.
	SaveAuditCursor(ctx context.Context, job, key string) error

	// Report stores what leaders know of their partitions. It ignores the Fence, and reports of earlier epochs.
	Report(ctx context.Context, t Table, reports []Report) error
	// ReportError stores the last error of a job, such as "commit". An empty message clears it. It ignores the Fence.
	// Messages must not quote keys or payloads.
	ReportError(ctx context.Context, t Table, job, message string) error
	// Status returns the state of the table that Get returns.
	Status(ctx context.Context, like Table) (Status, error)
	// Lag is Status with only Table and the fields from Known to Gaps.
	Lag(ctx context.Context, like Table) (Status, error)
	// StoredBytes returns the size of the objects of all tables, dropped ones too.
	StoredBytes(ctx context.Context) (int64, error)
	// Secret returns the bytes that all brokers share, or nil. Backups leave them out.
	Secret(ctx context.Context) ([]byte, error)
	// SwapSecret stores next if there is no secret, or if it is old.
	SwapSecret(ctx context.Context, old, next []byte) error
}
