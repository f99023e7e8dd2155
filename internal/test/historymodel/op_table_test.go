package historymodel

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/table"
	"varve/internal/table/commit"
	"varve/internal/table/datafile/datafiletest"
	"varve/tiering/file"
)

// table TOPIC true|false enables or disables its table.
var _ = register(operation{name: "table", weight: 10,
	draw: func(d drawer) []string { return []string{d.topic(live), d.oneOf("true", "true", "true", "false")} },
	run: func(w *world, args []string) {
		t, on := w.topic(args[0], live), args[1] == "true"
		need(w.hasTable(t) != on)
		w.client("topic", "alter-config", t.name, "--set", config.TableEnable+"="+args[1]).
			expect(true, "topic alter-config")
		w.tables = true
		w.await("a table to follow its setting", func() error {
			w.work("table-commit")
			if _, err := w.store().Tables().Get(w.t.Context(), table.Table{Topic: t.id}); on != (err == nil) {
				return cmp.Or(err, errors.New("it is still there"))
			}
			return nil
		})
	}})

// rebuild-table TOPIC
var _ = register(operation{name: "rebuild-table", weight: 2, always: true,
	draw: func(d drawer) []string { return []string{d.topic(live)} },
	run: func(w *world, args []string) {
		need(w.tables)
		current, err := w.store().Tables().Get(w.t.Context(), table.Table{Topic: w.topic(args[0], live).id})
		need(err == nil)
		current.Successor, current.MayLack = true, math.MaxInt64
		_, err = w.store().Tables().Create(w.t.Context(), current)
		must(err)
	}})

// pause-tables STEPS has only table-job work on tables for that long, so that other steps meet them half done.
var _ = register(operation{name: "pause-tables", weight: 3, always: true,
	draw: func(d drawer) []string { return []string{d.oneOf("3", "6")} },
	run: func(w *world, args []string) {
		need(w.tables && w.tablesPaused == 0)
		w.tablesPaused = number(args[0])
	}})

// table-job JOB BROKER
var _ = register(operation{name: "table-job", weight: 12, always: true,
	draw: func(d drawer) []string {
		return []string{d.oneOf("fresh", "fresh", "history", "commit", "merge", "retention"), d.broker()}
	},
	run: func(w *world, args []string) {
		need(w.tablesPaused > 0 && w.node(args[1]).Up())
		_ = w.workOn(w.node(args[1]), "table-"+args[0])
	}})

// sweep-tables deletes the objects that no snapshot names. Earlier backups may.
var _ = register(operation{name: "sweep-tables", weight: 3, always: true, draw: noArguments,
	run: func(w *world, _ []string) {
		need(w.tables)
		w.work("table-orphans")
		w.sql.Exec(w.t, `UPDATE iceberg_object SET delete_at = now() WHERE state = 4`)
		w.work("table-sweep")
	}})

// store returns a connection to the current database.
func (c *cluster) store() *postgres.Store {
	if c.opened == nil {
		var err error
		c.opened, err = postgres.Open(c.t.Context(), postgres.Config{URL: c.built.DatabaseURL()})
		must(err)
	}
	return c.opened
}

func (c *cluster) closeStore() {
	if c.opened != nil {
		c.opened.Close()
		c.opened = nil
	}
}

// hasTable asks Postgres, since a restore may have taken the setting back.
func (w *world) hasTable(t *topic) bool {
	if !w.tables {
		return false
	}
	im, err := w.store().Snapshot(w.t.Context())
	must(err)
	return im.Topics[t.id].Configs[config.TableEnable] == "true"
}

func (w *world) workOnTables() {
	if w.tables && w.tablesPaused == 0 {
		w.work("table-fresh", "table-history", "table-commit", "table-retention", "table-merge", "table-rebuild")
	}
}

// checkTable waits until a topic's table has what consumers have got of each partition.
func (w *world) checkTable(t *topic, consumed [partitionsPerTopic][]record) {
	if w.tablesPaused > 0 || !w.hasTable(t) {
		return
	}
	w.await("the rows of a table", func() error {
		w.workOnTables()
		status, err := w.store().Tables().Status(w.t.Context(), table.Table{Topic: t.id})
		if err != nil || !status.Readable() {
			return cmp.Or(err, errors.New("it is not readable"))
		}
		for i, rows := range w.rows(status.Table) {
			if err := t.partitions[i].compareRows(rows, consumed[i], t.thinned); err != nil {
				return fmt.Errorf("%s-%d: %w. It has %v of %v: %+v", t.label, i, err, rows, consumed[i],
					status.Partitions)
			}
		}
		return nil
	})
}

var valuePattern = regexp.MustCompile(`<value \d+>`)

// rows reads a table as an engine does. At no time may it lack a file, or have an offset twice.
func (w *world) rows(t table.Table) (rows [partitionsPerTopic][]record) {
	bucket, err := file.OpenExisting(w.t.Context(), &url.URL{Scheme: "file", Path: w.bucket()})
	must(err)
	keys, err := commit.ReadFiles(w.t.Context(), bucket, t.MetadataKey, 0)
	must(err)
	for _, key := range keys {
		data, err := os.ReadFile(filepath.Join(w.bucket(), key))
		must(err)
		for _, row := range datafiletest.Rows(w.t, data) {
			i, _ := row["kafka_partition"].(int32)
			offset, _ := row["kafka_offset"].(int64)
			if slices.ContainsFunc(rows[i], func(r record) bool { return r.offset == offset }) {
				failf("a table has offset %d of partition %d twice", offset, i)
			}
			rows[i] = append(rows[i],
				record{offset, fmt.Sprintf("%s", row["kafka_key"]), valuePattern.FindString(fmt.Sprintf("%s", row))})
		}
	}
	return rows
}

// compareRows demands all that was consumed. Beyond that, a table may have the committed records that the model allows
// consumers to miss, as after compaction.
func (p *partition) compareRows(rows, consumed []record, thinned bool) error {
	for i, r := range consumed {
		// The table may be of a log that was compacted further than the one that consumers read now.
		obsolete := r.value == "" || slices.ContainsFunc(consumed[i+1:], func(l record) bool { return l.key == r.key })
		if !slices.Contains(rows, r) && (!thinned || !obsolete) {
			return fmt.Errorf("the table lacks %v", r)
		}
	}
	for _, r := range rows {
		if r.offset < p.minStart || r.offset >= p.stable() || !slices.ContainsFunc(p.entries, func(e entry) bool {
			return e.record == r && !e.erased && (e.outcome() == committed || e.outcome() == undecided)
		}) {
			return fmt.Errorf("the table has %v, which is %s", r, p.whyNot(r))
		}
	}
	return nil
}
