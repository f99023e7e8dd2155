package metadata

import (
	"time"

	"github.com/google/uuid"
)

// A SegmentEdit is one change of the live segments of a partition, as a value. All of it is applied
// or nothing, so readers never miss an offset.
type SegmentEdit struct {
	Partition TopicPartition
	Fence     Fence
	Add       []RemoteSegment // intents that become live, with their sizes and checksums
	Remove    []uuid.UUID     // segments that become doomed
	LogStart  int64           // the log start rises to this offset, unless it is there
	Cause     Cause
	// Reason is what the rows of Remove say from then on. If it is empty, Cause.Reason is.
	Reason string
	// Tiered is where the live segments end as far as the leader knows, for CauseUpload. The edit
	// fails if they end below: Postgres has lost commits then.
	Tiered int64
	// KnownStart is the log start as far as the writer knows. It changes no row: the objects of Add
	// state it, for a restore.
	KnownStart int64
	// NeedsEntry says that records go of which no doomed segment tells, so the ledger has to.
	NeedsEntry bool
	// Hold is for how long the objects of Remove stay, for CauseCompaction; at most for varve.undelete.ms.
	Hold time.Duration
}

// A Fence names the leader that makes an edit. The edit fails if that leader epoch is over.
type Fence struct {
	Leader BrokerID
	Epoch  int32
}

// Unfenced returns the Fence of an edit that no leader makes: its topic is under construction, or
// its database is being restored.
func Unfenced() Fence { return Fence{Leader: NoBroker} }

// A Cause is the operation that makes a SegmentEdit. Objects in the bucket store these numbers, so
// they never change.
type Cause uint8

// The causes.
const (
	CauseUpload       Cause = 1  // adds a sealed local segment
	CauseImport       Cause = 2  // adds a segment that was fetched from another cluster
	CauseClone        Cause = 3  // adds the segments of a fork, or of a topic of restored records
	CauseMerge        Cause = 4  // replaces small segments by one
	CauseRepair       Cause = 5  // replaces a damaged segment by one with the same records
	CauseSnapshot     Cause = 6  // replaces the copy of a compacted log
	CauseErase        Cause = 7  // replaces a segment by one without erased keys
	CauseEraseRemoved Cause = 8  // does that for a segment which retention has removed; neither is live
	CauseRetention    Cause = 9  // removes segments below the log start
	CauseDisown       Cause = 10 // removes segments that have other records than the leader's log
	CauseAbandon      Cause = 11 // removes segments of a topic under construction
	CauseRestore      Cause = 12 // gives a restored database an edit that its backup lacks
	CauseCompaction   Cause = 13 // replaces segments by one without superseded records
)

// Reason returns what the row of a segment says that an edit of this cause has removed. It is empty
// for causes that remove nothing, or have several reasons.
func (c Cause) Reason() string {
	switch c {
	case CauseMerge:
		return ReasonMerged
	case CauseCompaction:
		return ReasonCompacted
	case CauseRepair:
		return "damaged or missing in the bucket"
	case CauseSnapshot:
		return ReasonNewCopy
	case CauseErase, CauseEraseRemoved:
		return ReasonErased
	case CauseDisown:
		return "replaced by the leader's log"
	case CauseAbandon:
		return "copy given up"
	default:
		return ""
	}
}
