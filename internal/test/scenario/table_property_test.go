package scenario

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"varve/internal/config"
	"varve/internal/registry/schema"
	"varve/internal/registry/serde"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

// A tableStage is a field's type, and a value of it as JSON, in which $N is a number.
type tableStage struct{ typ, value string }

// A valueFormat has chains of types in which each can read those before it.
type valueFormat struct {
	typ           schema.Type // empty: there is no id
	record, field string      // templates: of all fields; of a name, a type and a number
	separator     string
	chains        [][]tableStage
}

var valueFormats = []valueFormat{
	{schema.Avro, `{"type":"record","name":"R","fields":[%s]}`, `{"name":%[1]q,"type":["null",%[2]s],"default":null}`,
		",", [][]tableStage{
			{{`"int"`, `-$N`}, {`"long"`, `$N000000000`}, {`"float"`, `$N.5`}, {`"double"`, `$N.1`}},
			{{`"long"`, `$N`}, {`"long","string"`, `"x$N"`}},
			{{`"string"`, `"s$N"`}, {`"bytes"`, `"b$N"`}},
			{{`{"type":"array","items":"int"}`, `[$N,1]`}, {`{"type":"array","items":"double"}`, `[$N.5]`}},
			{{`{"type":"map","values":"int"}`, `{"k":$N}`}, {`{"type":"map","values":"float"}`, `{"k":$N.5}`}}}},
	{schema.Protobuf, `syntax = "proto3"; message M { %s }`, `%[2]s %[1]s = %[3]d;`, " ", [][]tableStage{
		{{`int32`, `-$N`}, {`int64`, `-$N000000000`}, {`uint64`, `$N`}, {`bool`, `true`}},
		{{`string`, `"s$N"`}, {`repeated string`, `["a","s$N"]`}},
		{{`repeated int32`, `[-$N]`}, {`repeated uint64`, `[$N,2]`}}}},
	{schema.JSON, `{"type":"object","additionalProperties":false,"properties":{%s}}`, `%[1]q:%[2]s`, ",",
		[][]tableStage{
			{{`{"type":"integer"}`, `$N`}, {`{"type":"number"}`, `$N.5`}, {`{"type":["number","string"]}`, `"x$N"`}},
			{{`{"type":"object","properties":{"k":{"type":"integer"}}}`, `{"k":$N}`},
				{`{"type":"object","properties":{"k":{"type":"number"}}}`, `{"k":$N.5}`}}}},
	{"", `{"schema":{"type":"struct","fields":[%s]},"payload":$V}`, `{"field":%[1]q,"type":%[2]q}`, ",", [][]tableStage{
		{{`int32`, `$N`}, {`double`, `$N.5`}, {`string`, `"x$N"`}}}},
	{"", `%.0s$V`, `%[1]s`, "", [][]tableStage{
		{{"", `$N`}, {"", `$N.5`}, {"", `"x$N"`}},
		{{"", `[{"k":$N}]`}, {"", `[{"k":$N.5}]`}, {"", `[$N]`}, {"", `false`}}}},
}

// A valueVersion makes records of one schema.
type valueVersion struct {
	value  string
	encode func([]byte) ([]byte, error)
}

// A tableModel knows every record that its tables must have.
type tableModel struct {
	*tableCluster
	*rand.Rand
	fields   map[int]map[int][]tableStage // by format and number, the current type and those to come
	versions []valueVersion
	clock    int64                    // ms
	all      map[string]writtenRecord // by partition and offset
	latest   map[string]writtenRecord // by key
}

type writtenRecord struct{ key, value string }

// evolve adds a field to a format or widens one. Formats share some names.
func (m *tableModel) evolve() {
	i := m.IntN(len(valueFormats))
	f, fields := valueFormats[i], m.fields[i]
	for range 3 {
		if n := 1 + 2*i + m.IntN(3); fields[n] == nil {
			fields[n] = f.chains[m.IntN(len(f.chains))]
		} else if len(fields[n]) > 1 {
			fields[n] = fields[n][1:]
		}
	}
	var types, values []string
	for _, n := range slices.Sorted(maps.Keys(fields)) {
		types = append(types, fmt.Sprintf(f.field, fmt.Sprint("f", n), fields[n][0].typ, n))
		values = append(values, fmt.Sprintf(`"f%d":%s`, n, fields[n][0].value))
	}
	text := fmt.Sprintf(f.record, strings.Join(types, f.separator))
	v := valueVersion{"{" + strings.Join(values, ",") + "}",
		func(value []byte) ([]byte, error) { return bytes.Replace([]byte(text), []byte("$V"), value, 1), nil }}
	if f.typ != "" {
		s := sr.Schema{Schema: text}
		m.check(s.Type.UnmarshalText([]byte(f.typ)))
		registry, err := sr.NewClient(sr.URLs(m.broker.Registry))
		m.check(err)
		got, err := registry.CreateSchema(m.t.Context(), tableTopic+"-"+string(f.typ), s) // which checks compatibility
		m.check(err)
		encoder, err := serde.NewEncoder(serde.ID{Number: int32(got.ID)}, schema.Source{Type: f.typ, Text: text}, "")
		m.check(err)
		v.encode = encoder.Encode
	}
	m.versions = append(m.versions, v)
}

// write uses any version so far. Keys move between partitions.
func (m *tableModel) write() {
	for range 1 + m.IntN(5) {
		m.clock += 2
		v := m.versions[m.IntN(len(m.versions))]
		w := writtenRecord{key: []string{erasedText, "a", "b", "c", "d"}[m.IntN(5)]}
		r := &kgo.Record{Partition: m.Int32N(2), Key: []byte(w.key), Timestamp: time.UnixMilli(m.clock)}
		if delete(m.latest, w.key); m.IntN(5) > 0 {
			var err error
			w.value = strings.ReplaceAll(v.value, "$N", fmt.Sprint(1+m.IntN(999)))
			r.Value, err = v.encode([]byte(w.value))
			m.check(err)
			m.latest[w.key] = w
		}
		m.check(m.client.ProduceSync(m.t.Context(), r).FirstErr())
		m.all[fmt.Sprint(r.Partition, r.Offset)] = w
	}
}

// plainValue returns a value without what depends on the type of its column.
func plainValue(v any) any {
	switch v := v.(type) {
	case nil, bool, float64:
		return v
	case []byte:
		return plainValue(string(v))
	case []any:
		for i := range v {
			v[i] = plainValue(v[i])
		}
		return v
	case map[string]any:
		if rest, ok := v["kafka_rest"].(string); ok && json.Unmarshal([]byte(rest), &v) != nil { // stray values
			return rest
		}
		maps.DeleteFunc(v, func(name string, x any) bool { return x == nil || strings.HasPrefix(name, "kafka_") })
		for name := range v {
			v[name] = plainValue(v[name])
			if name == "string" { // a union's branch
				return v[name]
			}
		}
		return v
	}
	var parsed any
	if json.Unmarshal(fmt.Append(nil, v), &parsed) != nil {
		return v
	}
	return plainValue(parsed)
}

// compare checks the values in a table, and returns the places or keys that it lacks.
func (m *tableModel) compare(latest bool) (lacking map[string]writtenRecord) {
	m.t.Helper()
	x, lacking := m.Table, maps.Clone(m.all)
	if x.Latest = latest; latest {
		lacking = maps.Clone(m.latest)
	}
	for _, row := range x.Rows(m.t) {
		id := fmt.Sprint(row["kafka_partition"], row["kafka_offset"])
		if latest {
			id = fmt.Sprintf("%s", row["kafka_key"])
		}
		w, found := lacking[id]
		if text := fmt.Sprint(row); !found || !reflect.DeepEqual(plainValue(row), plainValue(cmp.Or(w.value, "{}"))) {
			m.t.Fatalf("latest=%t: %s is %s, want %v", latest, id, text, w)
		}
		delete(lacking, id)
	}
	return lacking
}

func (m *tableModel) catchUp() {
	m.t.Helper()
	for _, latest := range []bool{false, true} {
		x := m.Table
		x.Latest = latest
		m.run("table-commit")
		testwait.Until(m.t, time.Minute, "the table", func() bool {
			x.Update(m.t, m.broker.Jobs)
			m.Latest = latest
			defer func() { m.Latest = false }()
			return *cmp.Or(m.describe().Pending, new(int64(1))) == 0
		})
		if lacking := m.compare(latest); len(lacking) > 0 {
			m.t.Fatalf("latest=%t: the table lacks %v", latest, lacking)
		}
	}
}

func (m *tableModel) rebuild() {
	m.catchUp()
	m.varve("table rebuild orders --no-confirm --latest")
	m.varve("table rebuild orders --no-confirm")
	var confirmed int64
	m.work(func() bool {
		r := m.describe().Rebuild
		if r != nil && r.LackingRows > 0 {
			confirmed = r.LackingRows
			m.varve(fmt.Sprint("table rebuild orders --no-confirm --drop-rows ", confirmed))
		}
		return r == nil
	})
	dropped := m.compare(false)
	if len(dropped) != int(confirmed) {
		m.t.Fatalf("%d rows were confirmed, and these dropped: %v", confirmed, dropped)
	}
	maps.DeleteFunc(m.all, func(id string, w writtenRecord) bool { return dropped[id] == w })
}

// deleteReplaced ends the grace of the segments that compaction and erasures have replaced.
func (m *tableModel) deleteReplaced() {
	m.sql.Exec(m.t, `UPDATE remote_segment SET changed_at = now() - interval '1 hour'
		WHERE segment_id IN (SELECT segment_id FROM remote_segment WHERE state = 2 FOR UPDATE SKIP LOCKED)`)
	m.run("sweep")
}

func (m *tableModel) step() {
	switch n := m.IntN(40); {
	case n < 8:
		m.evolve()
	case n < 20:
		m.write()
		m.run("table-fresh")
	case n < 33:
		m.run("table-" + []string{"fresh", "history", "commit", "commit", "merge", "rebuild"}[m.IntN(6)])
		if t := m.table(); t.ServedKey() != "" {
			m.compare(false)
		}
	case n < 37:
		m.catchUp() // or compaction would wait for the table
		m.built.Compact(m.t)
	case n < 38:
		id := m.ask(false)
		m.await(id, "", m.deleteReplaced)
		m.finish(id)
		maps.DeleteFunc(m.all, func(_ string, w writtenRecord) bool { return w.key == erasedText })
		delete(m.latest, erasedText)
	default:
		m.rebuild()
	}
}

func TestEveryValueIsUnderItsName(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	seeds := uint64(2)
	if testenv.IsAll() {
		seeds = 20
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := &tableModel{tableCluster: startJSONTable(t, config.TableLatest+"=true"),
				Rand: rand.New(rand.NewPCG(seed, 62)), fields: map[int]map[int][]tableStage{},
				clock: time.Now().Add(-time.Minute).UnixMilli(),
				all:   map[string]writtenRecord{}, latest: map[string]writtenRecord{}}
			for i := range valueFormats {
				m.fields[i] = map[int][]tableStage{}
			}
			m.evolve()
			for range 80 {
				m.step()
			}
			m.catchUp()
		})
	}
}
