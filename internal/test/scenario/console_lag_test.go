package scenario

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testenv"
)

// TestTheConsoleTellsHowFarBehindAGroupIs: the lag has its time wherever the next record is, and
// also if the group's offset was removed.
func TestTheConsoleTellsHowFarBehindAGroupIs(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := startConsoleRig(t, map[string]string{"varve.metadata.standby.lag.ms": "0",
		"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100"})
	ctx := t.Context()
	_, err := r.admin.CreateTopic(ctx, 1, 1,
		map[string]*string{"internal.segment.bytes": new("1024"), "local.retention.bytes": new("1")}, "bills")
	r.must(err)

	// Each record fills a segment. Only the last one stays on the disk.
	producer := r.client(kgo.DefaultProduceTopic("bills"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for _, age := range []time.Duration{9 * time.Hour, 7 * time.Hour, 5 * time.Hour, 0} {
		record := &kgo.Record{Value: make([]byte, 600), Timestamp: time.Now().Add(-age)}
		r.must(producer.ProduceSync(ctx, record).FirstErr())
	}

	admin := r.logIn("admin", "127.0.0.1")
	isBehindBy := func(offset int64, want string) {
		t.Helper()
		r.must(r.admin.CommitAllOffsets(ctx, "billing", billsAt(offset)))
		eventually(t, func() error {
			page := admin.send("group?name=billing", nil).Body.String()
			if !regexp.MustCompile(`<td class="n">` + want + `\n`).MatchString(page) {
				return fmt.Errorf("at offset %d, the page lacks %q:\n%s", offset, want, page)
			}
			return nil
		})
	}
	isBehindBy(0, "at least 9 h")
	isBehindBy(2, "at least 5 h")

	_, err = r.admin.DeleteRecords(ctx, billsAt(1))
	r.must(err)
	isBehindBy(0, "at least 7 h")
	isBehindBy(3, `\d+ (s|min)`)
}
