package table

import (
	"cmp"
	"time"
)

// ReportTTL is how long a report with a Cause holds; leaders repeat it sooner. One without a Cause holds for its
// leader epoch, so that an idle table needs no writes.
const ReportTTL = 5 * time.Minute

// A Cause says why records are not in the table yet. Leaders may report others than those below.
type Cause string

// The common causes.
const (
	CauseUnknown     Cause = "no recent report from the leader"
	CauseNoLeader    Cause = "no leader"
	CauseTransaction Cause = "open transaction"
	CauseHistory     Cause = "converting history"
	CauseConverting  Cause = "converting"
	CauseCommit      Cause = "waiting for the next commit"
	CauseGap         Cause = "records are missing from the log"
)

// A Report is what a leader knows of its partition.
type Report struct {
	Position
	Cause Cause   `json:"cause,omitempty"` // empty: nothing holds the partition back
	Gaps  []Range `json:"gaps,omitempty"`  // offsets that cannot be read
}

// PartitionState is what Postgres has of a partition.
type PartitionState struct {
	Report
	Current    bool          // there is a report, and it is of the present leader
	Age        time.Duration // of the report
	LogStart   int64
	Leaderless bool
}

// PartitionStatus is how far a partition is converted.
type PartitionStatus struct {
	Partition  int32
	Known      bool  // else Offsets and Lag are lower bounds
	Offsets    int64 // from the log start to the high watermark
	Lag        int64 // how many of them engines do not see yet
	VisibleEnd int64 // engines see all records from the log start up to it
	Cause      Cause // empty if the lag is known to be 0
}

// A JobError is the last error of a job that has not succeeded since.
type JobError struct {
	Job, Message string
	At           time.Time
}

// Status is the state of a table, for people.
type Status struct {
	Table
	Rows, BadRows, Files, Bytes int64 // of the live data files
	RestRows                    int64 // a lower bound in a Legacy table
	StoredBytes                 int64 // of all objects, with metadata and older snapshots

	Known        bool  // of all partitions
	Offsets, Lag int64 // sums over the partitions
	Cause        Cause // of the partition with the most lag, or why some lag is unknown
	Partitions   []PartitionStatus
	Complete     bool    // the claims have all that the leaders could read at their last reports
	Visible      []Range // the offsets from the log starts on that the current snapshot has
	Gaps         []Range
	SetAside     []Object
	Errors       []JobError // newest first
}

// Progress returns the share of the offsets that engines see, from 0 to 1. It is only meaningful if s.Known.
func (s *Status) Progress() float64 { return 1 - float64(s.Lag)/float64(max(s.Offsets, 1)) }

// SetLag fills in the fields from Known to Gaps. claimed and staged are normalized.
func (s *Status) SetLag(partitions []PartitionState, claimed, staged []Range) {
	s.Known, s.Complete = len(partitions) > 0, len(partitions) > 0
	most, unknown := int64(0), CauseUnknown
	for _, state := range partitions {
		p, gaps := state.status(OfPartition(claimed, state.Partition), OfPartition(staged, state.Partition))
		s.Partitions = append(s.Partitions, p)
		s.Gaps = append(s.Gaps, gaps...)
		s.Known = s.Known && p.Known
		own := OfPartition(claimed, state.Partition)
		log := Range{state.Partition, state.LogStart, state.LogStart + p.Offsets}
		s.Visible = append(s.Visible, Subtract(Intersect([]Range{log}, own), OfPartition(staged, state.Partition))...)
		todo := Subtract([]Range{log}, append(own, gaps...))
		s.Complete = s.Complete && p.Known &&
			(len(todo) == 0 || todo[0].End == log.End && (p.Cause == CauseTransaction || p.Cause == CauseGap))
		s.Offsets += p.Offsets
		s.Lag += p.Lag
		if !p.Known && unknown != CauseNoLeader {
			unknown = p.Cause
		}
		if p.Lag > most {
			most, s.Cause = p.Lag, p.Cause
		}
	}
	if !s.Known {
		s.Cause = unknown
	}
}

func (s PartitionState) status(claimed, staged []Range) (p PartitionStatus, gaps []Range) {
	log := []Range{{s.Partition, s.LogStart, max(s.LogStart, s.HighWatermark)}}
	if len(claimed) > 0 {
		log[0].End = max(log[0].End, claimed[len(claimed)-1].End)
	}
	missing := Subtract(log, claimed)
	gaps = Intersect(missing, s.Gaps)
	unseen := Normalize(missing, Intersect(log, staged))
	p = PartitionStatus{Partition: s.Partition, Offsets: Count(log), Lag: Count(unseen), VisibleEnd: log[0].End,
		Known: s.Current && (s.Cause == "" || s.Age <= ReportTTL)}
	if len(unseen) > 0 {
		p.VisibleEnd = unseen[0].Start
	}

	switch {
	case s.Leaderless:
		p.Cause = CauseNoLeader
	case !p.Known:
		p.Cause = CauseUnknown
	case p.Lag == 0:
	case len(missing) == 0:
		p.Cause = CauseCommit
	case Count(gaps) == Count(missing):
		p.Cause = CauseGap
	case missing[0].End < log[0].End:
		p.Cause = cmp.Or(s.Cause, CauseHistory)
	default:
		p.Cause = cmp.Or(s.Cause, CauseConverting)
	}
	return p, gaps
}
