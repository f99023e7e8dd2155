package tables_test

import (
	"testing"

	"github.com/google/uuid"

	"varve/internal/table"
	"varve/metadata"
)

func TestConvertedOffsets(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	want := func(all, latest int64) {
		t.Helper()
		got, err := r.ConvertedOffsets(t.Context(), metadata.TopicPartition{TopicID: r.topic, Partition: 1})
		r.is(err, nil)
		r.equal(got, table.Converted{All: all, Latest: latest})
	}
	convert := func(like table.Table, ranges ...table.Range) {
		t.Helper()
		like.Topic = r.topic
		created, err := r.Create(t.Context(), like)
		r.is(err, nil)
		r.is(r.Stage(t.Context(), created,
			table.Conversion{Empty: ranges, Positions: []table.Position{{Partition: 1}}}), nil)
	}
	r.sql(`UPDATE partition SET leader_epoch = 0`)
	want(0, table.NoTable)

	convert(table.Table{}, span(0, 0, 99), span(1, 0, 30), span(1, 40, 50))
	want(30, table.NoTable)

	r.sql(`INSERT INTO topic_config VALUES ($1, 'varve.table.latest.enable', 'true')`, r.topic)
	want(0, 0) // it has no row yet
	convert(table.Table{Latest: true}, span(1, 0, 60))
	want(30, 60)

	convert(table.Table{Latest: true, Successor: true}, span(1, 10, 20))
	want(0, 0)
	r.sql(`UPDATE partition SET log_start_offset = 10`)
	want(20, 20)

	r.sql(`UPDATE partition SET leader_epoch = 1`)
	want(10, 10) // the new leader may have other records
	r.sql(`UPDATE partition SET leader_epoch = 0`)
	r.sql(`UPDATE iceberg_table SET history_id = $1`, uuid.New())
	want(10, 10) // files may be missing

	r.sql(`DELETE FROM iceberg_table`)
	r.sql(`DELETE FROM topic_config`)
	want(table.NoTable, table.NoTable)
	r.sql(`INSERT INTO broker_config VALUES (-1, 'varve.table.enable', 'true')`)
	want(10, table.NoTable)
	r.sql(`INSERT INTO topic_config VALUES ($1, 'varve.table.enable', 'false')`, r.topic)
	want(table.NoTable, table.NoTable)
}
