package config

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// The topic settings of tables that other packages name.
const (
	TableEnable    = "varve.table.enable"
	TableInfer     = "varve.table.json.infer"
	TableLatest    = "varve.table.latest.enable"
	TableSubject   = "varve.table.value.subject"
	TableMessage   = "varve.table.value.message"
	TableSortOrder = "varve.table.sort.order"
)

// TableGlue is the broker setting with the database of AWS Glue to which tables are published.
const TableGlue = "varve.table.glue.url"

const (
	tableInterval  = "varve.table.commit.interval.ms"
	tableSnapshots = "varve.table.snapshot.retention.ms"
	tableRate      = "varve.table.rate.bytes"
)

// Table has the settings of a topic's Iceberg table.
type Table struct {
	Enabled, Latest   bool // false without a bucket
	Infer             bool
	Subject, Message  string
	SortOrder         string
	Compacted         bool // the log drops records that a table keeps
	CommitInterval    time.Duration
	SnapshotRetention time.Duration
}

// Has reports whether the topic is to have a latest-value table, or the other one.
func (t Table) Has(latest bool) bool { return latest && t.Latest || !latest && t.Enabled }

func (b *Broker) parseTable(text func(name string) string, number func(name string) int64) Table {
	return Table{Enabled: text(TableEnable) == "true" && b.BucketURL != "", Infer: text(TableInfer) == "true",
		Latest: text(TableLatest) == "true" && b.BucketURL != "", Subject: text(TableSubject),
		Message: text(TableMessage), SortOrder: text(TableSortOrder),
		Compacted:      slices.Contains(splitList(text("cleanup.policy")), "compact"),
		CommitInterval: Milliseconds(number(tableInterval)), SnapshotRetention: Milliseconds(number(tableSnapshots))}
}

func icebergTopicTable() []Def {
	return []Def{
		topicFlag(TableEnable, TableEnable, "false",
			"Keep an Iceberg table of all committed records. Needs a bucket and feature level 3; internal topics get "+
				"none. false drops the table."),
		topicFlag(TableInfer, TableInfer, "false",
			"Give the top-level keys of JSON without a schema columns of their own. A change rebuilds the table."),
		topicFlag(TableLatest, "", "false",
			"Keep an Iceberg table with the current row of each key, in the namespace latest. Needs a bucket, feature "+
				"level 4, and compaction or unlimited retention. false drops the table."),
		tableText(TableSubject, "The subject whose schema tables use for values without a schema id. A change "+
			"rebuilds them."),
		tableText(TableMessage, "The Protobuf message of that schema; empty: its first. A change rebuilds the tables."),
		tableText(TableSortOrder, "The columns by which merges sort a table's files, as in: customer, placed desc."),
		topicNumber(tableInterval, Long, tableInterval, "30000", 100, 24*time.Hour.Milliseconds(),
			"How often new records are added to the table, in ms."),
		topicNumber(tableSnapshots, Long, tableSnapshots, "3600000", 0, math.MaxInt64,
			"How long earlier snapshots of the table stay readable, in ms. Beyond 500, older ones are thinned out."),
	}
}

func icebergTable() []Def {
	return []Def{
		brokerNumber(tableRate, Long, "33554432", true, 1, math.MaxInt64,
			"Max uncompressed bytes per second of history that a broker converts or rewrites for tables. New records "+
				"are not limited."),
		brokerText(TableGlue, "", "The database of AWS Glue to which all tables are published, as in "+
			"glue://kafka?region=eu-central-1. Needs an s3:// bucket. Give all brokers the same."),
	}
}

func tableText(name, doc string) Def {
	return Def{Name: name, Type: String, Doc: doc, Topic: true, Dynamic: true, Check: func(value string) error {
		if !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl) {
			return &InvalidValueError{name, strconv.Quote(value), "Value must be one line of UTF-8"}
		}
		return nil
	}}
}

func (b *Broker) checkTable(t *Topic, overrides map[string]string) error {
	for _, name := range []string{TableEnable, TableLatest} {
		if overrides[name] == "true" && b.BucketURL == "" {
			return fmt.Errorf("%s=true needs a bucket: this cluster has none, set varve.bucket.url on its brokers",
				name)
		}
	}
	if t.Table.Latest && t.CleanupDelete && (t.RetentionMs >= 0 || t.RetentionBytes >= 0) {
		return fmt.Errorf("%s=true would lose the keys that retention removes: set cleanup.policy=compact, or "+
			"retention.ms=-1 and retention.bytes=-1", TableLatest)
	}
	return nil
}
