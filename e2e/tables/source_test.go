//go:build e2e

package tables

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// The source tables get the same changes. Only the first has REPLICA IDENTITY FULL.
const (
	fullTable, defaultTable = "items", "toasted_items"
	topicPrefix             = "shop.public."
)

var sourceTables = []string{fullTable, defaultTable}

// A source is a Postgres that Debezium follows into a broker.
type source struct {
	shell
	*rand.Rand
	cluster   *testcluster.Cluster
	sql       *testpg.Session
	lastID    int64
	streaming bool
	named     map[string]int // differences so far, by the column that names them
}

// TestTableEqualsItsSource compares latest-value tables with SELECT * after seeded random changes. The connector has
// the settings that docs/tables.md advises.
func TestTableEqualsItsSource(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	s := startSource(t, 79)
	s.compare("after the snapshot")

	s.streaming = true
	s.change(150)
	s.compare("after changes")

	s.exec("ALTER TABLE $T ALTER id TYPE bigint, ALTER ratio TYPE double precision")
	s.lastID += 1 << 40
	s.change(80)
	s.compare("after the primary key was widened")

	s.addPartitions()
	s.change(80)
	s.compare("after partitions were added")

	s.awaitCompaction()
	s.compare("after compaction")

	for _, name := range sourceTables {
		s.varve("table", "rebuild", topicPrefix+name, "--latest", "--no-confirm", "--wait",
			"--timeout", timeout.String())
	}
	s.compare("after a rebuild")
	s.change(40)
	s.compare("after changes to the rebuilt tables")

	if s.named["kafka_error"] == 0 || s.named["kafka_rest"] == 0 {
		t.Errorf("the changes should cause both kinds of difference, and caused %v", s.named)
	}
}

func startSource(t *testing.T, seed uint64) *source {
	server := logicalPostgres(t)
	cluster := testcluster.StartCluster(t, t.TempDir(), 1, testcluster.Set("varve.console.local.enable", "true"),
		testcluster.Set("log.cleaner.backoff.ms", "500"))
	s := &source{shell: newShell(t, "VARVE_BROKERS="+cluster.Bootstrap()), Rand: rand.New(rand.NewPCG(seed, 0)),
		cluster: cluster, sql: testpg.Connect(t, server.URL()), named: map[string]int{}}

	definition := "id int PRIMARY KEY"
	for _, c := range sourceColumns {
		definition += ", " + c.name + " " + c.typ
	}
	s.sql.Exec(t, "CREATE TYPE mood AS ENUM ('sad', 'ok'); SET TimeZone = 'UTC'")
	s.exec("CREATE TABLE $T (" + definition + ")")
	s.sql.Exec(t, "ALTER TABLE "+fullTable+" REPLICA IDENTITY FULL")
	for range 50 {
		s.insert(s.newID())
	}

	s.startDebezium(cluster.Bootstrap(), server.URL(), `
		topic.creation.default.replication.factor=-1
		topic.creation.default.partitions=2
		topic.creation.default.cleanup.policy=compact
		topic.creation.default.varve.table.latest.enable=true
		topic.creation.default.varve.table.commit.interval.ms=200
		value.converter=org.apache.kafka.connect.json.JsonConverter
		value.converter.replace.null.with.default=false
		interval.handling.mode=string
		producer.override.metadata.max.age.ms=500`)
	return s
}

// exec runs a statement for each source table, which it names $T.
func (s *source) exec(statement string) {
	s.t.Helper()
	for _, name := range sourceTables {
		s.sql.Exec(s.t, strings.ReplaceAll(statement, "$T", name))
	}
}

func (s *source) newID() int64 {
	s.lastID++
	return s.lastID
}

func (s *source) valueOf(c sourceColumn) string {
	values := append([]string{"NULL"}, c.values...)
	if s.streaming {
		values = append(values, c.streamed...)
	}
	return values[s.IntN(len(values))]
}

func (s *source) insert(id int64) {
	values := fmt.Sprint(id)
	for _, c := range sourceColumns {
		values += ", " + s.valueOf(c)
	}
	s.exec("INSERT INTO $T VALUES (" + values + ")")
}

// change makes n random changes, some of which are rolled back.
func (s *source) change(n int) {
	for range n {
		ids := testpg.Value[[]int64](s.t, s.sql, "SELECT array_agg(id::bigint ORDER BY id) FROM "+fullTable+
			" WHERE id > 0")
		id := ids[s.IntN(len(ids))]
		where := fmt.Sprint(" WHERE id = ", id)
		s.sql.Exec(s.t, "BEGIN")
		switch n := s.IntN(10); {
		case n < 2:
			s.insert(s.newID())
		case n < 4:
			s.exec("DELETE FROM $T" + where)
		case n < 5:
			s.exec("DELETE FROM $T" + where)
			s.insert(id)
		case n < 6:
			s.exec(fmt.Sprint("UPDATE $T SET id = ", s.newID(), where))
		default:
			var assignments []string
			for _, i := range s.Perm(len(sourceColumns))[:1+s.IntN(8)] {
				assignments = append(assignments, sourceColumns[i].name+" = "+s.valueOf(sourceColumns[i]))
			}
			s.exec("UPDATE $T SET " + strings.Join(assignments, ", ") + where)
		}
		if s.IntN(10) == 0 {
			s.sql.Exec(s.t, "ROLLBACK")
		} else {
			s.sql.Exec(s.t, "COMMIT")
		}
	}
}

// consume returns a line in the layout for each record of a source table.
func (s *source) consume(name, layout string) []string {
	return strings.Fields(s.varve("topic", "consume", topicPrefix+name, "-o", ":end", "-f", layout+`\n`))
}

// insertEmptyRows writes to most partitions. Its ids are negative, so that the seed alone decides about the changes.
func (s *source) insertEmptyRows() {
	s.exec("INSERT INTO $T (id) SELECT (SELECT least(min(id), 0) FROM $T) - i FROM generate_series(1, 8) AS i")
}

// addPartitions returns once Debezium writes to them.
func (s *source) addPartitions() {
	for _, name := range sourceTables {
		s.varve("topic", "add-partitions", topicPrefix+name, "--num", "2", "--no-confirm")
	}
	for _, name := range sourceTables {
		testcluster.Eventually(s.t, timeout, func() error {
			if slices.Contains(s.consume(name, "%p"), "3") {
				return nil
			}
			s.insertEmptyRows()
			return errors.New("the added partitions are empty")
		})
	}
}

// awaitCompaction returns once the logs have no tombstones, nor therefore the records that those have replaced.
func (s *source) awaitCompaction() {
	for _, name := range sourceTables {
		s.varve("topic", "alter-config", topicPrefix+name, "--no-confirm", "--set", "segment.ms=1000",
			"--set", "varve.upload.max.age.ms=1000", "--set", "min.cleanable.dirty.ratio=0",
			"--set", "max.compaction.lag.ms=1000", "--set", "delete.retention.ms=1000")
	}
	for _, name := range sourceTables {
		testcluster.Eventually(s.t, 2*timeout, func() error {
			sizes := s.consume(name, "%V")
			if !slices.Contains(sizes, "0") && !slices.Contains(sizes, "-1") {
				return nil
			}
			s.insertEmptyRows() // only new records make a log dirty
			s.cluster.ExpireTombstones(s.t)
			return fmt.Errorf("%s still has tombstones among its %d records", name, len(sizes))
		})
	}
}

func (s *source) compare(when string) {
	s.t.Helper()
	s.t.Log("comparing", when)
	for _, name := range sourceTables {
		testcluster.Eventually(s.t, timeout, func() error { return s.compareTable(name) })
	}
}

// A difference is a value that Postgres and the table do not share.
type difference struct {
	ID, Column, Want, Got, Error string
	InRest                       bool
}

// namedBy returns the column that explains the difference, or "".
func (d difference) namedBy() string {
	_, missing, _ := strings.Cut(d.Error, "Missing in: ")
	switch {
	case d.Got != "null":
	case d.InRest && (strings.HasPrefix(d.Want, `"294276-`) || d.Column == "weight"): // beyond a column's range
		return "kafka_rest"
	case slices.Contains(strings.Split(missing, ", "), d.Column):
		return "kafka_error"
	}
	return ""
}

// compareTable has Postgres read DuckDB's rows into its own types, and compare them with its own.
func (s *source) compareTable(name string) error {
	rows, err := s.read(name)
	if err != nil {
		return err
	}
	differences := testpg.Select[difference](s.t, s.sql, strings.ReplaceAll(`
		SELECT coalesce(want->>'id', got->>'id', ''), key,
			left(coalesce((want->key)::text, 'no row'), 80), left(coalesce((got->key)::text, 'no row'), 80),
			coalesce(r->>'kafka_error', ''), coalesce((r->>'kafka_rest')::jsonb ? key, false)
		FROM (SELECT to_jsonb($T) AS want FROM $T) AS source
		FULL JOIN (SELECT r, to_jsonb(jsonb_populate_record(NULL::$T, r)) AS got
			FROM jsonb_array_elements($1::text::jsonb) AS r) AS copy ON want->'id' = got->'id',
		jsonb_object_keys(coalesce(want, got)) AS key
		WHERE want->key IS DISTINCT FROM got->key ORDER BY key <> 'id'`, "$T", name), rows)

	var unnamed []difference
	for _, d := range differences {
		if by := d.namedBy(); by == "" || by == "kafka_error" && name == fullTable {
			unnamed = append(unnamed, d)
		}
	}
	surplus := testpg.Value[int](s.t, s.sql, "SELECT jsonb_array_length($1::text::jsonb) - count(*) FROM "+name, rows)
	if len(unnamed) > 0 || surplus != 0 {
		return fmt.Errorf("%s has %+d rows, and %d differences such as %+v", name, surplus, len(unnamed),
			unnamed[:min(len(unnamed), 10)])
	}
	for _, d := range differences {
		s.named[d.namedBy()]++
	}
	return nil
}

// read returns the rows of a table as a JSON array.
func (s *source) read(name string) (string, error) {
	list := "id, kafka_error, kafka_rest"
	for _, c := range sourceColumns {
		list += ", " + strings.ReplaceAll(cmp.Or(c.text, "$::varchar")+" AS $", "$", `"`+c.name+`"`)
	}
	output := filepath.Join(s.t.TempDir(), "rows.json")
	query := fmt.Sprintf(`%s SET TimeZone = 'UTC'; COPY (SELECT %s FROM varve.latest."%s") TO '%s' (ARRAY true);`,
		s.varve("table", "connect", "duckdb"), list, topicPrefix+name, output)
	if _, err := s.run(query, clientsScript(s.t), "duckdb", "-bail"); err != nil {
		return "", err
	}
	rows, err := os.ReadFile(output)
	return string(rows), err
}
