package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"varve/internal/config"
	"varve/internal/table"
	"varve/internal/table/columns"
	"varve/internal/table/iceberg"
	"varve/internal/table/publish"
	"varve/internal/table/work"
)

// The states of a table. Engines can load it when it is ready or rebuilding, and mostly while it is widening.
const (
	TableCreating   = "creating"
	TableChecking   = "checking"
	TableRepairing  = "repairing"
	TableWidening   = "widening"
	TableRebuilding = "rebuilding"
	TableReady      = "ready"
)

// A TableSummary is a line of the list of tables. Nil is unknown.
type TableSummary struct {
	Topic       string        `json:"topic"`
	State       string        `json:"state"`
	Rows        int64         `json:"rows"`
	BadRows     int64         `json:"bad_rows"`
	Files       int64         `json:"files"`
	Bytes       int64         `json:"bytes"`        // of the current snapshot's data files
	StoredBytes int64         `json:"stored_bytes"` // with metadata and earlier snapshots
	MonthlyCost *float64      `json:"monthly_cost"` // of storage, in the currency of varve.tier.prices
	BusyCost    *float64      `json:"busy_cost"`    // MonthlyCost plus an estimate for a commit in every interval
	CommittedAt *time.Time    `json:"committed_at"` // nil: never
	Lag         *int64        `json:"lag"`          // offsets that engines do not see yet
	Progress    *float64      `json:"progress"`     // from 0 to 1
	Cause       string        `json:"cause"`        // of the lag
	Namespace   string        `json:"namespace"`
	RestRows    *int64        `json:"rest_rows"` // with a value that its column does not hold exactly
	Rebuild     *TableRebuild `json:"rebuild,omitempty"`
}

// A TableRebuild is a table that will replace another.
type TableRebuild struct {
	Rows     int64    `json:"rows"`
	Progress *float64 `json:"progress"`
	// LackingRows is above 0 while it waits for a user to accept their loss.
	LackingRows int64 `json:"lacking_rows"`
}

// TableInfo describes a table.
type TableInfo struct {
	TableSummary
	Location   string           `json:"location"`          // of its objects; empty: it is being created
	Glue       string           `json:"glue,omitempty"`    // DATABASE.NAME, if tables are published
	Columns    []TableColumn    `json:"columns,omitempty"` // none without READ on the topic
	Partitions []TablePartition `json:"partitions,omitempty"`
	Gaps       []TableGap       `json:"gaps,omitempty"`
	SetAside   []SetAsideFile   `json:"set_aside,omitempty"`
	Errors     []TableError     `json:"errors,omitempty"`
	// SplitColumns have some of the values of another column's field. A rebuild joins them.
	SplitColumns   []string   `json:"split_columns,omitempty"`
	OldestSnapshot *time.Time `json:"oldest_snapshot"`
	SnapshotGapMs  int64      `json:"snapshot_gap_ms"` // the longest between two; 0: none was thinned out
	// Until is that of the request, with the last stable offsets of the other partitions.
	Until map[int32]int64 `json:"until"`
	// Pending is at least the number of offsets below Until that engines do not see, without gaps. Nil is unknown.
	Pending *int64 `json:"pending"`
}

// A TableColumn is a top-level column.
type TableColumn struct {
	Name string `json:"name"`
	Type string `json:"type"`
}

// A TablePartition is the lag of one partition.
type TablePartition struct {
	Partition int32  `json:"partition"`
	Lag       *int64 `json:"lag"`
	Cause     string `json:"cause"`
}

// A TableGap is the offsets [Start, End), which the log cannot serve.
type TableGap struct {
	Partition int32 `json:"partition"`
	Start     int64 `json:"start"`
	End       int64 `json:"end"`
}

// A SetAsideFile has rows whose records the log has lost.
type SetAsideFile struct {
	Key      string    `json:"key"`
	Rows     int64     `json:"rows"`
	DeleteAt time.Time `json:"delete_at"`
}

// A TableError is the last error of a job that has not succeeded since.
type TableError struct {
	Job     string    `json:"job"`
	Message string    `json:"message"`
	At      time.Time `json:"at"`
}

func (v *tablesView) summary(topic string, s tableStatus) TableSummary {
	summary := TableSummary{Topic: topic, State: TableReady, Rows: s.Rows, BadRows: s.BadRows, Files: s.Files,
		Bytes: s.Bytes, StoredBytes: s.StoredBytes, CommittedAt: onlyIf(!s.CommittedAt.IsZero(), s.CommittedAt.UTC()),
		Lag: onlyIf(s.Known, s.Lag), Progress: onlyIf(s.Known, s.Progress()), Cause: string(s.Cause)}
	summary.MonthlyCost, summary.BusyCost = v.monthlyCost(v.topics[topic], s.Status)
	hasRest := slices.ContainsFunc(s.Schema.Fields, func(f iceberg.Field) bool { return f.Name == table.RestColumn })
	summary.Namespace, summary.RestRows = s.Namespace(), onlyIf(!s.Legacy || !hasRest, s.RestRows)
	if next := s.successor; next != nil {
		summary.Rebuild = &TableRebuild{Rows: next.Rows, Progress: onlyIf(next.Known, next.Progress())}
		if next.LackingRows > next.MayLack {
			summary.Rebuild.LackingRows = next.LackingRows
		}
	}
	switch {
	case s.MetadataKey == "":
		summary.State = TableCreating
	case s.Unchecked:
		summary.State = TableChecking
	case s.Stale:
		summary.State = TableRepairing
	case s.Building:
		summary.State = TableCreating
	case s.Widening:
		summary.State, summary.Lag, summary.Progress = TableWidening, nil, new(s.RewriteProgress())
		summary.Cause = "new records wait until the files have a wider column"
	case s.HasSuccessor || awaitsRebuild(v.topics[topic], s.Decoding):
		summary.State = TableRebuilding
	}
	if others := slices.DeleteFunc(slices.Clone(s.Errors), isPublishError); len(others) > 0 && summary.Cause != "" {
		summary.Cause += "; " + others[0].Job + " fails"
	}
	if slices.ContainsFunc(s.Errors, isPublishError) {
		summary.Cause = strings.TrimPrefix(summary.Cause+"; not published to Glue", "; ")
	}
	return summary
}

// isPublishError reports whether e concerns only the entry in Glue, and holds no record back.
func isPublishError(e table.JobError) bool { return e.Job == publish.ErrorJob }

// awaitsRebuild reports whether a table has yet to follow its topic's own settings. Brokers' defaults may differ.
func awaitsRebuild(topic work.Topic, has table.Decoding) bool {
	wanted := work.Decoding(topic.Config.Table)
	if topic.Configs[config.TableInfer] == "" {
		wanted.Infer = has.Infer
	}
	return wanted != has
}

func (info *TableInfo) addDetails(s table.Status, mayRead bool) {
	info.OldestSnapshot = onlyIf(!s.Snapshots.Oldest.IsZero(), s.Snapshots.Oldest.UTC())
	info.SnapshotGapMs = s.Snapshots.MaxGap.Milliseconds()
	for _, p := range s.Partitions {
		info.Partitions = append(info.Partitions, TablePartition{p.Partition, onlyIf(p.Known, p.Lag), string(p.Cause)})
	}
	for _, gap := range s.Gaps {
		info.Gaps = append(info.Gaps, TableGap(gap))
	}
	for _, o := range s.SetAside {
		info.SetAside = append(info.SetAside, SetAsideFile{o.Key, o.Rows, o.DeleteAt.UTC()})
	}
	for _, e := range s.Errors {
		if !mayRead { // it may name columns
			e.Message = "the message needs READ on the topic"
		}
		info.Errors = append(info.Errors, TableError(e))
	}
	if mayRead {
		info.SplitColumns = columns.Split(s.Schema.Fields)
		for _, f := range s.Schema.Fields {
			info.Columns = append(info.Columns, TableColumn{f.Name, columnType(f)})
		}
	}
}

// columnType returns a type as in list<struct<key: string, value: binary>>.
func columnType(f iceberg.Field) string {
	if f.Kind == iceberg.Decimal {
		return fmt.Sprintf("decimal(%d, %d)", f.Precision, f.Scale)
	}
	if len(f.Fields) == 0 {
		return string(f.Kind)
	}
	members := make([]string, len(f.Fields))
	for i, member := range f.Fields {
		if members[i] = columnType(member); f.Kind == iceberg.Struct {
			members[i] = member.Name + ": " + members[i]
		}
	}
	return fmt.Sprintf("%s<%s>", f.Kind, strings.Join(members, ", "))
}

func onlyIf[T any](known bool, value T) *T {
	if !known {
		return nil
	}
	return &value
}
