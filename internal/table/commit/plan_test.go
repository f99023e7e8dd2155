package commit

import (
	"encoding/json"
	"fmt"
	"maps"
	"sort"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/internal/table/columns"
	"varve/internal/table/iceberg"
	"varve/internal/test/testenv"
)

// A history applies changes in memory.
type history struct {
	Version
	t       *testing.T
	change  Change
	objects map[string][]byte // of the current snapshot
	files   int
	read    int // entries
}

func newHistory(t *testing.T) *history {
	h := &history{t: t, objects: map[string][]byte{}}
	h.change = Change{Table: table.Table{Schema: table.BaseSchema()}, Location: "s3://b/", Now: time.Unix(1e9, 0),
		Retention: time.Hour, Entries: func(m iceberg.Manifest) ([]iceberg.Entry, error) {
			h.read += m.LiveFiles()
			return iceberg.ReadManifest(h.objects[keyOf(m.Path)])
		}}
	return h
}

// commit adds n files of so many rows, and returns their keys.
func (h *history) commit(n int, rows int64, remove ...string) (keys []string) {
	h.t.Helper()
	c := h.change
	c.Base, c.Manifests, c.Nonce, c.Remove = h.Metadata, h.Manifests, uuid.New(), remove
	if n > 0 {
		c.Add = func(yield func(iceberg.DataFile, error) bool) {
			for i := range n {
				h.files++
				keys = append(keys, strconv.Itoa(h.files))
				yield(iceberg.NewDataFile(c.Location.Path(keys[i]), 100, iceberg.Metrics{Rows: rows}), nil)
			}
		}
	}
	var err error
	h.Version, err = Plan(c)
	is(h.t, err, nil)
	maps.Copy(h.objects, h.Objects)
	for _, key := range append(h.Retired, h.Key) {
		delete(h.objects, key)
	}
	equal(h.t, len(h.objects), len(h.Manifests)+1)
	h.change.Table.MetadataKey, h.change.Table.Sequence = h.Key, h.Metadata.LastSequenceNumber
	h.change.Now = c.Now.Add(30 * time.Second)
	return keys
}

// want compares the summary, and each entry's file, status, sequence number and snapshot.
func (h *history) want(want string) {
	h.t.Helper()
	number := map[int64]int64{}
	for _, s := range h.Metadata.Snapshots {
		number[s.ID] = s.SequenceNumber
		equal(h.t, number[s.ParentID], s.SequenceNumber-1)
	}
	var file struct {
		Snapshots []struct{ Summary map[string]string }
	}
	is(h.t, json.Unmarshal(h.Objects[h.Key], &file), nil)
	s := file.Snapshots[len(file.Snapshots)-1].Summary
	got := fmt.Sprint(s["operation"], " +", s["added-records"], " -", s["deleted-records"], " =", s["total-records"])
	for _, m := range h.Manifests {
		entries, err := h.change.Entries(m)
		is(h.t, err, nil)
		for _, e := range entries {
			got += fmt.Sprintf(" %s:%c%d@%d", h.change.Location.Key(e.File.Path), "EAD"[e.Status], e.SequenceNumber,
				number[e.SnapshotID])
		}
	}
	equal(h.t, got, want)
}

func TestPlanEntriesAndSummaries(t *testing.T) {
	t.Parallel()
	h := newHistory(t)
	h.commit(2, 10)
	h.want("append +20 - =20 1:A1@1 2:A1@1")
	h.commit(1, 10)
	h.want("append +10 - =30 3:A2@2 1:E1@1 2:E1@1")
	h.commit(1, 20, "1", "2")
	h.want("replace +20 -20 =30 3:E2@2 1:D1@3 2:D1@3 4:A3@3")
	h.commit(1, 9, "3")
	h.want("overwrite +9 -10 =29 3:D2@4 4:E3@3 5:A4@4")
	h.commit(0, 0, "4", "5")
	h.want("delete + -29 =0 4:D3@5 5:D4@5")
	h.commit(1, 1)
	h.want("append +1 - =1 6:A6@6")
}

func TestPlanKeepsSchemasAndOrder(t *testing.T) {
	t.Parallel()
	h := newHistory(t)
	h.commit(1, 1)
	h.change.Table.Schema.ID, h.change.Now = 1, h.change.Now.Add(-time.Hour) // another broker's clock
	h.commit(1, 1)
	m := h.Metadata
	equal(t, m.Snapshots[1].TimestampMs > m.Snapshots[0].TimestampMs, true)
	equal(t, len(m.Schemas), 2)
	equal(t, h.Early, false)
}

func TestSnapshotsSpanTheirRetention(t *testing.T) {
	t.Parallel()
	const commits, step = 3000, 30_000
	m := &iceberg.Metadata{}
	p := planner{Change: Change{Retention: 7 * 24 * time.Hour}, next: Version{Metadata: m}}
	for i := int64(1); i <= commits; i++ {
		m.LastUpdatedMs = i * step
		m.Snapshots = append(m.Snapshots, iceberg.Snapshot{ID: i, ParentID: i - 1, SequenceNumber: i,
			TimestampMs: m.LastUpdatedMs})
		p.expire()
	}
	kept, summary := describeSnapshots(m.Snapshots)
	equal(t, []int64{int64(len(kept)), kept[0], kept[maxSnapshots-recentSnapshots]},
		[]int64{maxSnapshots, 1, commits - recentSnapshots + 1})
	equal(t, p.next.Early, true)
	const even = commits * step / (maxSnapshots - recentSnapshots)
	if gap := summary.MaxGap.Milliseconds(); gap < even/2 || gap > 2*even {
		t.Errorf("snapshots are up to %s apart", summary.MaxGap)
	}
}

// TestPlanCostDoesNotGrow appends to a large table, and merges every ten new files.
func TestPlanCostDoesNotGrow(t *testing.T) {
	t.Parallel()
	files, commits := 5000, 150
	if testenv.IsAll() {
		testenv.NoRace(t)
		files, commits = 100_000, 24*120
	}
	h := newHistory(t)
	h.commit(files, 1)
	full := len(h.Manifests)
	var small []string
	for i := range commits {
		if small = append(small, h.commit(1, 1)...); len(small) == 10 {
			h.commit(1, 10, small...)
			small = nil
		}
		if len(h.Manifests) > full+10 || len(h.Objects[h.Key]) > 100_000 || len(h.Objects) > 5 {
			t.Fatalf("commit %d: %d manifests, %d objects, %d bytes of metadata", i, len(h.Manifests), len(h.Objects),
				len(h.Objects[h.Key]))
		}
	}
	if h.read > 40*commits {
		t.Errorf("%d commits read %d entries", commits, h.read)
	}
}

// TestLargestSchemas has the most columns, with the longest names that a table takes, of a character that JSON escapes.
func TestLargestSchemas(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	h := newHistory(t)
	base, _ := columns.Size(table.BaseSchema().Fields)
	sort.Search(columns.MaxNameLength, func(length int) bool {
		root := &columns.Shape{Kind: iceberg.Struct}
		for i := range columns.MaxFields - base - 2 {
			root.Fields = append(root.Fields, &columns.Shape{Name: fmt.Sprint(i, strings.Repeat("<", length)),
				Kind: iceberg.Decimal, Precision: 38, Scale: 10})
		}
		schema, _, err := columns.Merge(table.BaseSchema(), root, 1)
		if err == nil {
			h.change.Table.Schema = schema
		}
		return err != nil
	})
	for range 5 {
		h.change.Table.Schema.ID++
		h.commit(1, 1)
		equal(t, len(h.Objects[h.Key]) < maxSchemaBytes+10_000, true)
	}
	equal(t, h.Early, true)
	equal(t, h.Metadata.Snapshots[0].SequenceNumber, 1)
	equal(t, h.Metadata.Schemas[0].ID, h.Metadata.Snapshots[0].SchemaID)
}
