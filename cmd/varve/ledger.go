package main

import (
	"fmt"
	"io"
	"slices"
	"time"

	"varve/metadata"
	"varve/metadata/postgres"
)

// A blame is what a table says of a removal: when it was, by whom, and why.
type blame struct{ when, who, why string }

func utc(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// blameOfEntry describes an entry of the ledger.
func blameOfEntry(e postgres.LedgerEntry) blame {
	b := blame{utc(e.LastAt), printable(e.Who), e.Why}
	if !e.FirstAt.Equal(e.LastAt) {
		b.why += ", several times since " + utc(e.FirstAt)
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

// blameOfSegment describes the removal of a segment's records.
func blameOfSegment(s postgres.Removal, ledger []postgres.LedgerEntry) blame {
	if e, found := entryOf(s, ledger); found {
		return blameOfEntry(e)
	}

	// A live segment is one in which the log begins, or that retention has yet to take out.
	if s.State == metadata.SegmentLive {
		return blame{"-", "-", metadata.ReasonLogStart}
	}

	b := blame{utc(s.ChangedAt), "-", s.PlainReason()}
	if s.By != metadata.NoBroker {
		b.who = fmt.Sprintf("broker %d", s.By)
	}
	if s.State == metadata.SegmentGone {
		b.why += "; the time is when it left the bucket"
	}
	return b
}

// A ledgerLine is a line of the table of removals.
type ledgerLine struct {
	at             time.Time
	partition, got string
	blame
}

// linesOfLedger returns lines for the entries of the ledger, and for the segments of which these do
// not tell. The newest one comes first. current is the topic that has the name now.
func linesOfLedger(current metadata.TopicID, ledger []postgres.LedgerEntry, segments []postgres.Removal) []ledgerLine {
	var lines []ledgerLine
	for _, e := range ledger {
		l := ledgerLine{e.LastAt, fmt.Sprint(e.Partition), offsets(e.BaseOffset, e.EndOffset), blameOfEntry(e)}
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
			lines = append(lines, ledgerLine{s.ChangedAt, fmt.Sprint(s.TopicPartition.Partition),
				offsets(s.BaseOffset, s.EndOffset), blameOfSegment(s, nil)})
		}
	}

	slices.SortStableFunc(lines, func(a, b ledgerLine) int { return b.at.Compare(a.at) })
	return lines
}

// addRemovals prints the first shownRemovals lines, or all of them, and adds these to r. It says so
// if there are more, which r may know already.
func (r *tierReport) addRemovals(table io.Writer, lines []ledgerLine, all bool) {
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
		fmt.Fprintln(table, "older removals are left out: --all lists them")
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
