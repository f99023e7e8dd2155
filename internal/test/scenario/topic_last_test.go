package scenario

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli"
)

func TestTheLastValueOfAKey(t *testing.T) {
	c := startEagerLog(t, "cleanup.policy=compact", "varve.tier.key.filters=true")
	c.putAt(0, "flights", "a=1", "a=2", "b=1", "gone=1", "gone=")
	c.awaitClean("flights", 5)
	c.putAt(10, "flights", "b=2")
	c.transact(c.newClient(kgo.TransactionalID("writer")), kgo.TryAbort, 7, "a=aborted")

	for args, want := range map[string]struct {
		code int
		text string
	}{
		"-k a":         {0, "1:2"},
		"-k b":         {0, "5:2"},
		"-k gone":      {3, "by offset 4 of flights-0"},
		"-k never":     {4, "has no record"},
		"-k a -k b":    {1, "one --key"},
		"-k a -o :end": {1, "leave out --offset"},
	} {
		said, err := allOutput(t, words("topic consume flights --last -f %o:%v "+args, "--brokers", c.addr)...)
		code := 0
		if err != nil {
			code, said = cli.ExitCode(err), err.Error()
		}
		if code != want.code || !strings.Contains(said, want.text) {
			t.Errorf("%s: exit code %d: %s", args, code, said)
		}
	}

	open := c.newClient(kgo.TransactionalID("open"))
	check(t, open.BeginTransaction())
	c.put(open, "flights", "a=open")
	said, err := allOutput(t, words("topic consume flights --last -f %o:%v -k a", "--brokers", c.addr)...)
	if err != nil || !strings.Contains(said, "1:2") || !strings.Contains(said, "ends at an open transaction") {
		t.Errorf("beside an open transaction: %v: %s", err, said)
	}
}

func TestHealthNamesOverdueCompaction(t *testing.T) {
	c := startEagerLog(t, "cleanup.policy=compact")
	c.sql.Exec(t, `INSERT INTO compaction (topic_id, partition, overdue_since, waits_for)
		SELECT topic_id, 0, now(), 'an erasure' FROM topic WHERE name = 'flights'`)
	c.awaitVerdict("cluster health", 0, "COMPACTION +ok")

	c.sql.Exec(t, `UPDATE compaction SET overdue_since = now() - interval '1 hour'`)
	c.awaitVerdict("cluster health", 0, "COMPACTION +warning: overdue .* flights-0, where it waits for an erasure")
}
