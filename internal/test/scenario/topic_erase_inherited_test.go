package scenario

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"varve/internal/test/testenv"
)

// The records of topic "last" are in a tail object under the id of "flights", two generations earlier.
func TestEraseInheritedRecordsInTailObjects(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, inherit := range map[string]func(c *tieredCluster){
		"fork of a fork": func(c *tieredCluster) { c.expect(true, "fork flights middle") },
		"fork of restored records": func(c *tieredCluster) {
			c.set("flights", "varve.upload.max.age.ms=100")
			awaitTiered(c.t, c.client, 3)
			c.deleteRecords(3)
			c.awaitSays("topic restore flights --records --as middle")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// Tail objects stay until the next backup.
			c := startTiered(t, fastTails, fastRetention, "varve.backup.interval.ms=3600000")
			c.create()
			c.produce(c.client, "a", forgotten, "b")
			c.awaitTail(3)
			inherit(c)
			c.expect(true, "fork middle last")
			isTail := func(path string) bool { return strings.Contains(path, "/tail/") }

			c.deleteTopic("flights")
			c.deleteTopic("middle")
			said := c.expect(false, "erase last --key "+forgotten,
				"not erased with this one: flights (deleted), middle")
			if !slices.ContainsFunc(c.holders(), isTail) {
				t.Fatal("the tail of a restorable topic has lost a record")
			}

			// By now the topic shares no object, so nothing leads from it to its sources.
			c.sql.Exec(t, `UPDATE kept_topic SET ends_at = now()`)
			c.awaitSwept(0, `SELECT (SELECT count(*) FROM kept_topic) + count(*) FROM remote_segment
				WHERE shares IS NOT NULL`)
			c.sql.Exec(t, `UPDATE remote_segment SET state = 3 WHERE segment_id IN (
				SELECT segment_id FROM erasure_finding)`) // as after the sweep
			id := regexp.MustCompile(`erasure (\S+) has begun`).FindStringSubmatch(said)[1]
			c.expect(false, "erase last --receipt "+id, "tail objects may still have")
			c.expect(true, "erase last --key "+forgotten, "tail/")
			if slices.ContainsFunc(c.holders(), isTail) {
				t.Errorf("the key is in %q", c.holders())
			}
			c.expectRecords("last", "0:a", "2:b")
		})
	}
}
