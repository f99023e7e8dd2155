package losses

import (
	"fmt"
	"time"

	"varve/internal/base/textfmt"
	"varve/metadata"
)

// A Cause says how records were lost. The values are stored, and appear in JSON output.
type Cause string

// The causes of a loss.
const (
	UncleanElection Cause = "unclean election"
	Restore         Cause = "restore"               // without the disks
	ShortLog        Cause = "truncated log"         // the last in-sync replica came back with less than it had
	Failover        Cause = "Postgres failover"     // the cluster went on without the replicas that had the records
	Gap             Cause = "missing segment"       // no replica has it, and it was never uploaded
	DamagedObject   Cause = "damaged object"        // or a missing one, which no replica can upload again
	SourceRetention Cause = "deleted at the source" // of a mirror, before they were copied

	// ReadBeyondEnd says that a group had committed an offset behind the end of a log that was taken over.
	ReadBeyondEnd Cause = "group beyond the end"

	SourceCompaction Cause = "compacted at the source"     // of a mirror, before they were copied
	SourceDeleted    Cause = "topic deleted at the source" // of a mirror, before it had all records
	MirrorFailover   Cause = "failover of a mirror"        // the source had them when it was last seen
)

// IsOfMirror reports whether the records were lost between a source and its mirror.
func (c Cause) IsOfMirror() bool {
	return c == SourceRetention || c == SourceCompaction || c == SourceDeleted || c == MirrorFailover
}

// A Loss is a range of a partition's acknowledged records that are or may be gone.
type Loss struct {
	TopicID   metadata.TopicID `json:"-"`
	Topic     string           `json:"topic"`
	Partition int32            `json:"partition"`
	// LeaderEpoch is the one in which new records take these offsets, or -1. It tells losses at one offset apart.
	LeaderEpoch int32 `json:"-"`
	First       int64 `json:"firstOffset"`
	// End is the exclusive end of what is certainly lost; nil: unknown, and perhaps nothing is.
	End     *int64    `json:"endOffset"`
	Cause   Cause     `json:"cause"`
	FoundAt time.Time `json:"foundAt"`
}

// String describes the loss in one line, without its partition.
func (l Loss) String() string {
	what := fmt.Sprintf("may have lost records from offset %d on", l.First)
	if l.Cause == Failover {
		what = fmt.Sprintf("may have lost records at unknown offsets, none below %d", l.First)
	} else if l.Cause == SourceCompaction && l.End != nil {
		what = "lost some of the offsets " + textfmt.OffsetRange(l.First, *l.End)
	} else if l.End != nil {
		what = "lost offsets " + textfmt.OffsetRange(l.First, *l.End)
		if l.Cause != Gap && l.Cause != DamagedObject && l.Cause != SourceRetention { // a checkpoint lags
			what += ", and perhaps later ones"
		}
	}
	return fmt.Sprintf("%s (%s, %s)", what, l.Cause, textfmt.UTC(l.FoundAt))
}
