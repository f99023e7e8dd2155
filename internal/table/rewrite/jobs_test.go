package rewrite_test

import (
	"testing"
	"time"

	"varve/internal/table"
	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

func TestMergeDiscardsADamagedSource(t *testing.T) {
	testenv.CI(t)
	c := start(t, true)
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
	c := start(t, true)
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
