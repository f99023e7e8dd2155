package config

import (
	"math"
	"time"
)

// The topic settings of tables that other packages name.
const (
	TableEnable = "varve.table.enable"
	TableInfer  = "varve.table.json.infer"
)

const (
	tableInterval  = "varve.table.commit.interval.ms"
	tableSnapshots = "varve.table.snapshot.retention.ms"
	tableRate      = "varve.table.rate.bytes"
)

// Table has the settings of a topic's Iceberg table.
type Table struct {
	Enabled           bool // false without a bucket
	Infer             bool
	CommitInterval    time.Duration
	SnapshotRetention time.Duration
}

func (b *Broker) parseTable(text func(name string) string, number func(name string) int64) Table {
	return Table{Enabled: text(TableEnable) == "true" && b.BucketURL != "", Infer: text(TableInfer) == "true",
		CommitInterval: Milliseconds(number(tableInterval)), SnapshotRetention: Milliseconds(number(tableSnapshots))}
}

func icebergTopicTable() []Def {
	return []Def{
		topicFlag(TableEnable, TableEnable, "false",
			"Keep an Iceberg table of all committed records. Needs a bucket and feature level 3; internal topics get "+
				"none. false drops the table."),
		topicFlag(TableInfer, TableInfer, "false",
			"Give the top-level keys of JSON without a schema columns of their own. A change rebuilds the table."),
		topicNumber(tableInterval, Long, tableInterval, "30000", 100, 24*time.Hour.Milliseconds(),
			"How often new records are added to the table, in ms."),
		topicNumber(tableSnapshots, Long, tableSnapshots, "3600000", 0, math.MaxInt64,
			"How long earlier snapshots of the table stay readable, in ms."),
	}
}

func icebergTable() []Def {
	return []Def{brokerNumber(tableRate, Long, "33554432", true, 1, math.MaxInt64,
		"Max uncompressed bytes per second of history that a broker converts or rewrites for tables. New records "+
			"are not limited.")}
}
