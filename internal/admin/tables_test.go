package admin

import (
	"fmt"
	"strings"
	"testing"

	"varve/internal/table"
	"varve/internal/table/iceberg"
	"varve/metadata"
)

func TestPendingOffsets(t *testing.T) {
	t.Parallel()
	topic := &metadata.Topic{Partitions: []*metadata.Partition{{LogStartOffset: 10}}}
	span := func(start, end int64) []table.Range { return []table.Range{{Start: start, End: end}} }
	for name, c := range map[string]struct {
		claimed, staged, gaps []table.Range
		until, pending, lag   int64
	}{
		"complete":      {claimed: span(10, 50), until: 50},
		"not reported":  {claimed: span(10, 50), until: 53, pending: 3, lag: 3},
		"only staged":   {claimed: span(10, 50), staged: span(45, 50), until: 50, pending: 5, lag: 5},
		"later records": {claimed: span(10, 40), until: 30, lag: 10},
		"history":       {claimed: span(20, 50), until: 50, pending: 10, lag: 10},
		"gap":           {claimed: span(20, 50), gaps: span(10, 20), until: 50, lag: 10},
	} {
		var s table.Status
		report := table.Report{Position: table.Position{HighWatermark: 50}, Gaps: c.gaps}
		s.SetLag([]table.PartitionState{{Report: report, Current: true, LogStart: 10}}, c.claimed, c.staged)
		if got := *catchUp(&s, topic, map[int32]int64{0: c.until}); got != c.pending || s.Lag != c.lag {
			t.Errorf("%s: pending %d, lag %d", name, got, s.Lag)
		}
		if catchUp(&s, topic, nil) != nil || s.Known || s.Partitions[0].Known || s.Cause != table.CauseUnknown {
			t.Errorf("%s: known without the leader", name)
		}
	}
}

func TestColumnsAndErrorsNeedRead(t *testing.T) {
	t.Parallel()
	s := table.Status{Errors: []table.JobError{{Job: "merge", Message: "column salary"}}}
	s.Schema.Fields = []iceberg.Field{{Name: "salary"}}
	for mayRead, want := range map[bool]int{false: 0, true: 2} {
		var info TableInfo
		if info.addDetails(s, mayRead); strings.Count(fmt.Sprint(info), "salary") != want {
			t.Errorf("READ is %t: %v", mayRead, info)
		}
	}
}
