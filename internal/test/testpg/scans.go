package testpg

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

// A ScanLog tells which rows the statements of all sessions have read. It parses the plans that auto_explain logs
// before a transaction returns. The statistics views would not do: they are updated late, and up to Postgres 14 over
// UDP. It is not safe for concurrent use.
type ScanLog struct {
	t       testing.TB
	log     *os.File
	session *Session
}

// A Scan is what one node of a plan has read of a table, including the rows that it filtered out.
type Scan struct {
	Table, Query string
	Rows         int
}

// LogScans restarts the server with a ScanLog, and without what makes plans depend on timing: autovacuum, and the
// switch to a generic plan after a connection's fifth execution.
func (p *Private) LogScans() *ScanLog {
	p.t.Helper()
	p.Stop()
	p.opt.Settings = append(p.opt.Settings, "shared_preload_libraries=auto_explain", "auto_explain.log_min_duration=0",
		"auto_explain.log_analyze=on", "auto_explain.log_timing=off", "auto_explain.log_nested_statements=on",
		"auto_explain.log_format=json", "log_statement=all", "log_parameter_max_length=0", "lc_messages=C",
		"autovacuum=off", "plan_cache_mode=force_custom_plan", "max_parallel_workers_per_gather=0", "jit=off")
	p.Start()
	l := &ScanLog{t: p.t, session: Connect(p.t, p.URL())}
	var err error
	l.log, err = os.Open(filepath.Join(p.opt.Dir, "postgres.log"))
	l.check(err)
	p.t.Cleanup(func() { _ = l.log.Close() })
	return l
}

func (l *ScanLog) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("read the log of Postgres: %v", err)
	}
}

// Skip discards the scans so far.
func (l *ScanLog) Skip() {
	_, err := l.log.Seek(0, io.SeekEnd)
	l.check(err)
}

// copyOfTable matches the one way to read rows without a plan.
var copyOfTable = regexp.MustCompile(`COPY "?(\w+)"? (?:\([^)]*\) )?TO STDOUT`)

// Next returns the scans since the last call of Next or Skip.
func (l *ScanLog) Next() (scans []Scan) {
	text, err := io.ReadAll(l.log)
	l.check(err)
	for _, entry := range bytes.Split(text, []byte(" ms  plan:\n"))[1:] {
		var logged struct {
			Query string `json:"Query Text"`
			Plan  planNode
		}
		err := json.NewDecoder(bytes.NewReader(entry)).Decode(&logged)
		if errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) { // a statement that has not returned yet
			break
		}
		l.check(err)
		scans = logged.Plan.appendScans(scans, logged.Query)
	}
	for _, match := range copyOfTable.FindAllStringSubmatch(string(text), -1) {
		scans = append(scans, Scan{match[1], match[0], l.count(match[1])})
	}
	l.Skip()
	return scans
}

// TableRows returns the number of rows in each table.
func (l *ScanLog) TableRows() map[string]int {
	rows := map[string]int{}
	for _, name := range Value[[]string](l.t, l.session,
		`SELECT array_agg(tablename::text) FROM pg_tables WHERE schemaname = current_schema()`) {
		rows[name] = l.count(name)
	}
	return rows
}

func (l *ScanLog) count(table string) int {
	return Value[int](l.t, l.session, `SELECT count(*) FROM "`+table+`"`)
}

// A planNode has its rows as rounded averages of its loops.
type planNode struct {
	Table     string  `json:"Relation Name"`
	Loops     float64 `json:"Actual Loops"`
	Rows      float64 `json:"Actual Rows"`
	Filtered  float64 `json:"Rows Removed by Filter"`
	Rechecked float64 `json:"Rows Removed by Index Recheck"`
	Conflicts float64 `json:"Conflicting Tuples"`
	Plans     []planNode
}

func (n planNode) appendScans(scans []Scan, query string) []Scan {
	if n.Table != "" {
		scans = append(scans, Scan{n.Table, query, int(n.Loops * max(1, n.Rows+n.Filtered+n.Rechecked+n.Conflicts))})
	}
	for _, child := range n.Plans {
		scans = child.appendScans(scans, query)
	}
	return scans
}
