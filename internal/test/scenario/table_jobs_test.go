package scenario

import (
	"slices"
	"testing"
	"time"

	"varve/internal/table"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

func TestMergeDiscardsADamagedSource(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	for i := range int32(10) {
		c.add(i%2, "a")
	}
	rows := c.rows()
	c.put(c.files(table.Live)[3], []byte("damaged"))
	for _, want := range []int{9, 1} {
		if c.run("table-merge"); len(c.files(table.Live)) != want {
			t.Fatalf("the files are %q, want %d", c.files(table.Live), want)
		}
		c.wantRows(rows)
	}
}

// TestRetentionReleasesWhatItRemoves: so records are converted again if a restore lowers the log start.
func TestRetentionReleasesWhatItRemoves(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	c.add(0, "a", "b")
	c.produce(1, "other")
	c.add(0, "c", "d")
	c.deleteRecords(3)
	testwait.Until(t, time.Minute, "the log start in the image", func() bool {
		c.run("table-retention")
		return c.rows() == "0/3:d 1/0:other"
	})
	claims, err := c.Store.Claims(t.Context(), c.table())
	if err != nil || table.Count(claims.Ranges) != 2 {
		t.Errorf("claims: %v, %v", claims.Ranges, err)
	}
	c.wantRows("0/3:d 1/0:other")
}

// TestRetentionOfManyFiles has more of them than one commit removes.
func TestRetentionOfManyFiles(t *testing.T) {
	testenv.CI(t)
	c := startTableCluster(t, true)
	const n = 510
	c.add(0, "a")
	c.produce(0, slices.Repeat([]string{"a"}, n)...)
	data := c.get(c.files(table.Live)[0])
	c.sql.Exec(t, `INSERT INTO iceberg_object (key, topic_id, table_id, state, bytes, partitions, starts, ends)
		SELECT key || i, topic_id, table_id, 1, bytes, partitions, ARRAY[i], ARRAY[i + 1]
		FROM iceberg_object, generate_series(1, $1::int) AS i WHERE partitions IS NOT NULL`, n)
	c.sql.Exec(t, `UPDATE iceberg_claim SET end_offset = $1 WHERE partition = 0`, n+1)
	for _, key := range c.files(table.Staged) {
		c.put(key, data)
	}
	c.add(0, "b")
	c.deleteRecords(n + 1)
	before := c.table().Sequence
	testwait.Until(t, time.Minute, "the log start in the image", func() bool {
		c.run("table-retention")
		return c.table().Sequence > before
	})
	if commits := c.table().Sequence - before; commits != 2 || c.rows() != "0/511:b" {
		t.Errorf("%d commits leave %s", commits, c.rows())
	}
}
