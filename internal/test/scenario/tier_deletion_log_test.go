package scenario

import (
	"encoding/json"
	"strings"
	"testing"

	"varve/internal/admin"
	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
)

// TestALongLedger: a topic has 50 removals, and then one more. The command lists the newest 50,
// and says so only when it leaves one out. With --all it lists the oldest one, too.
func TestALongLedger(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := testfault.NewCluster(t)
	c.Create(t, "flights", 1)
	c.Upload(t, "flights", 0, 2)
	c.Expire(t, "flights", 0)

	explain := func(flags ...string) string {
		t.Helper()
		out, err := runVarve(t, append(words("tier explain flights --url", c.URL), flags...)...)
		check(t, err)
		return out
	}
	want := func(lines int, more bool, flags ...string) {
		t.Helper()
		text := explain(flags...)
		if strings.Count(text, "DeleteRecords")+strings.Count(text, "broker 1  ") != lines ||
			strings.Contains(text, "broker 1  ") == more || strings.Contains(text, "--all lists them") != more {
			t.Errorf("%q: want %d removals, and more: %v\n%s", flags, lines, more, text)
		}

		var report admin.TierReport
		err := json.Unmarshal([]byte(explain(append(flags, "--format", "json")...)), &report)
		if err != nil || len(report.Removals) != lines || report.MoreRemovals != more {
			t.Errorf("%q: JSON has %d removals, and more: %v; %v", flags, len(report.Removals), report.MoreRemovals,
				err)
		}
	}

	// Clients delete records after retention has removed the segment.
	remove := func(first, last int) {
		c.SQL.Exec(t, `INSERT INTO removal (topic_id, topic, partition, base_offset, end_offset, who, why)
			SELECT topic_id, name, 0, 1000 + n, 1001 + n, 'User:number-' || n, 'DeleteRecords'
			FROM topic, generate_series($1::int, $2::int) AS n WHERE name = 'flights'`, first, last)
	}
	remove(1, 49)
	want(50, false)
	remove(50, 50)
	want(50, true)
	want(51, false, "--all")
}
