package table

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"varve/internal/admin"
	"varve/internal/base/textfmt"
	"varve/internal/bucket/cost"
	"varve/internal/table"
)

const unknown = "unknown"

func summaries(list ...admin.TableSummary) *textfmt.Table {
	t := &textfmt.Table{Wide: []string{"FILES", "STORED", "LAST COMMIT"}, Header: []string{"TOPIC", "STATE", "ROWS",
		"BAD ROWS", "FILES", "SIZE", "STORED", "PRICE A MONTH", "LAST COMMIT", "PROGRESS", "LAG", "CAUSE"}}
	for _, s := range list {
		committed, progress := "never", unknown
		if s.CommittedAt != nil {
			committed = textfmt.UTC(*s.CommittedAt)
		}
		if s.Progress != nil {
			progress = percent(*s.Progress)
		}
		price := cost.FormatAmount(s.MonthlyCost) + " idle, " + cost.FormatAmount(s.BusyCost) + " busy"
		if s.Rebuild != nil {
			s.Cause = strings.TrimPrefix(s.Cause+"; "+rebuildLine(s), "; ")
		}
		if s.Namespace == table.LatestNamespace {
			s.Topic += " (latest)"
		}
		t.Add(s.Topic, s.State, s.Rows, s.BadRows, s.Files, textfmt.Bytes(s.Bytes), textfmt.Bytes(s.StoredBytes),
			price, committed, progress, orUnknown(s.Lag), cmp.Or(s.Cause, "-"))
	}
	return t
}

// sections leaves out the partitions without lag, unless wide.
func sections(info *admin.TableInfo, wide bool) []*textfmt.Table {
	line := summaries(info.TableSummary)
	summary := &textfmt.Table{Header: []string{"TABLE", cmp.Or(info.Namespace, table.Namespace) + "." + info.Topic}}
	for i, name := range line.Header[1:] {
		summary.Rows = append(summary.Rows, []string{name, line.Rows[0][i+1]})
	}
	summary.Add("LOCATION", cmp.Or(info.Location, "-"))
	if info.Glue != "" {
		summary.Add("IN GLUE", info.Glue)
	}
	summary.Add("ROWS WITH kafka_rest", orUnknown(info.RestRows))
	if info.OldestSnapshot != nil {
		spacing := "every commit"
		if info.SnapshotGapMs > 0 {
			spacing = fmt.Sprintf("up to %s apart", time.Duration(info.SnapshotGapMs)*time.Millisecond)
		}
		summary.Add("SNAPSHOTS", "since "+textfmt.UTC(*info.OldestSnapshot)+", "+spacing)
	}
	if len(info.SplitColumns) > 0 {
		summary.Add("SPLIT FIELDS", "some values are in "+strings.Join(info.SplitColumns, ", ")+
			": varve table rebuild gives each field one column")
	}
	columns := &textfmt.Table{Header: []string{"COLUMN", "TYPE"}}
	for _, c := range info.Columns {
		columns.Add(c.Name, c.Type)
	}
	if len(info.Columns) == 0 && info.State != admin.TableCreating {
		summary.Add("COLUMNS", "need READ on the topic")
	}
	partitions := &textfmt.Table{Header: []string{"PARTITION", "LAG", "CAUSE"}}
	for _, p := range info.Partitions {
		if wide || p.Cause != "" {
			partitions.Add(p.Partition, orUnknown(p.Lag), cmp.Or(p.Cause, "-"))
		}
	}
	gaps := &textfmt.Table{Header: []string{"PARTITION", "OFFSETS MISSING FROM THE LOG"}}
	for _, gap := range info.Gaps {
		gaps.Add(gap.Partition, textfmt.OffsetRange(gap.Start, gap.End))
	}
	setAside := &textfmt.Table{Header: []string{"FILE WITH RECORDS THAT THE LOG HAS LOST", "ROWS", "KEPT UNTIL"}}
	for _, f := range info.SetAside {
		setAside.Add(f.Key, f.Rows, textfmt.UTC(f.DeleteAt))
	}
	failures := &textfmt.Table{Header: []string{"FAILING JOB", "AT", "ERROR"}}
	for _, e := range info.Errors {
		failures.Add(e.Job, textfmt.UTC(e.At), e.Message)
	}
	return slices.DeleteFunc([]*textfmt.Table{summary, columns, partitions, gaps, setAside, failures},
		func(t *textfmt.Table) bool { return len(t.Rows) == 0 })
}

func rebuildLine(s admin.TableSummary) string {
	switch r := s.Rebuild; {
	case r.LackingRows > 0:
		if s.Namespace == table.LatestNamespace {
			s.Topic += " --latest"
		}
		return fmt.Sprintf("the rebuild would drop %s that the log no longer has: "+
			"varve table rebuild %s --drop-rows %d, or --cancel", countRows(r.LackingRows), s.Topic, r.LackingRows)
	case r.Progress != nil:
		return fmt.Sprintf("the rebuild is at %s, with %s", percent(*r.Progress), countRows(r.Rows))
	}
	return "the rebuild waits for the leaders' reports"
}

func progressLine(info *admin.TableInfo) string {
	line := fmt.Sprintf("%s, offsets left: %s", countRows(info.Rows), orUnknown(info.Pending))
	if info.Progress != nil {
		line = percent(*info.Progress) + ", " + line
	}
	if info.Rebuild != nil {
		line = rebuildLine(info.TableSummary)
	} else if info.State != admin.TableReady {
		line += " (" + info.State + " the table)"
	} else if info.Cause != "" {
		line += " (" + info.Cause + ")"
	}
	if len(info.Errors) > 0 {
		line += ": " + info.Errors[0].Message
	}
	return line
}

func countRows(n int64) string { return textfmt.Count(int(n), "row") }

// percent rounds down, so that 100% means all.
func percent(share float64) string { return fmt.Sprintf("%d%%", int(100*share)) }

func orUnknown(n *int64) string {
	if n == nil {
		return unknown
	}
	return fmt.Sprint(*n)
}
