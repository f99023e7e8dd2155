package admin

import (
	"fmt"
	"io"
	"slices"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// A removalCause is what a table says of a removal: when it was, by whom, and why.
type removalCause struct{ when, who, why string }

// causeOfEntry describes an entry of the ledger.
func causeOfEntry(e postgres.LedgerEntry) removalCause {
	b := removalCause{textfmt.UTC(e.LastAt), textfmt.Printable(e.Who), e.Why}
	if !e.FirstAt.Equal(e.LastAt) {
		b.why += ", several times since " + textfmt.UTC(e.FirstAt)
	}
	return b
}

// entryOf returns the newest entry of the ledger that has removed records of s. found is false if
// there is none, or if the row of s tells the reason itself.
func entryOf(s postgres.Removal, ledger []postgres.LedgerEntry) (e postgres.LedgerEntry, found bool) {
	if s.State != metadata.SegmentLive && s.PlainReason() != metadata.ReasonLogStart {
		return e, false
	}
	i := slices.IndexFunc(ledger, func(e postgres.LedgerEntry) bool {
		return e.TopicPartition == s.TopicPartition && e.BaseOffset < s.EndOffset && s.BaseOffset < e.EndOffset
	})
	if i < 0 {
		return e, false
	}
	return ledger[i], true
}

// causeOfSegment describes the removal of a segment's records.
func causeOfSegment(s postgres.Removal, ledger []postgres.LedgerEntry) removalCause {
	if e, found := entryOf(s, ledger); found {
		return causeOfEntry(e)
	}

	// A live segment is one in which the log begins, or that retention has yet to take out.
	if s.State == metadata.SegmentLive {
		return removalCause{"-", "-", metadata.ReasonLogStart}
	}

	b := removalCause{textfmt.UTC(s.ChangedAt), "-", s.PlainReason()}
	if s.By != metadata.NoBroker {
		b.who = fmt.Sprintf("broker %d", s.By)
	}
	if s.State == metadata.SegmentGone {
		b.why += "; the time is when it left the bucket"
	}
	return b
}

// A removalLine is a line of the table of removals.
type removalLine struct {
	at             time.Time
	partition, got string
	removalCause
}

// removalLines returns lines for the entries of the ledger, and for the segments of which these do
// not tell. The newest one comes first. current is the topic that has the name now.
func removalLines(current metadata.TopicID, ledger []postgres.LedgerEntry, segments []postgres.Removal) []removalLine {
	var lines []removalLine
	for _, e := range ledger {
		l := removalLine{e.LastAt, fmt.Sprint(e.Partition), textfmt.OffsetRange(e.BaseOffset, e.EndOffset),
			causeOfEntry(e)}
		if e.Partition == postgres.WholeTopic {
			l.partition = "all"
			l.got = "all"
		}
		if e.TopicID != current {
			l.why += " (an earlier topic of this name)"
		}
		lines = append(lines, l)
	}
	for _, s := range segments {
		if _, told := entryOf(s, ledger); !told {
			lines = append(lines, removalLine{s.ChangedAt, fmt.Sprint(s.TopicPartition.Partition),
				textfmt.OffsetRange(s.BaseOffset, s.EndOffset), causeOfSegment(s, nil)})
		}
	}

	slices.SortStableFunc(lines, func(a, b removalLine) int { return b.at.Compare(a.at) })
	return lines
}

// addRemovals prints the first shownRemovals lines, or all of them, and adds these to r. It says so
// if there are more, which r may know already.
func (r *TierReport) addRemovals(table io.Writer, lines []removalLine, all bool) {
	if len(lines) == 0 {
		return
	}
	if !all && len(lines) > shownRemovals {
		lines = lines[:shownRemovals]
		r.MoreRemovals = true
	}

	fmt.Fprintln(table, "\nREMOVED\tPARTITION\tOFFSETS\tBY\tWHY")
	for _, l := range lines {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", l.when, l.partition, l.got, l.who, l.why)
		r.Removals = append(r.Removals, shownRemoval{l.at.UTC(), l.partition, l.got, l.who, l.why})
	}
	if r.MoreRemovals {
		fmt.Fprintln(table, "older removals are left out: `all` lists them")
	}
}

// A shownRemoval is what JSON says of a removal.
type shownRemoval struct {
	At        time.Time `json:"at"`
	Partition string    `json:"partition"` // a number, or all
	Offsets   string    `json:"offsets"`
	By        string    `json:"by"`
	Why       string    `json:"why"`
}
