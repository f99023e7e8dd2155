package tiering_test

import (
	"context"
	"strings"
	"testing"

	"varve/internal/test/testenv"
	"varve/internal/test/testfault"
	"varve/tiering"
)

// TestFaultsOfANewCopy: a compacted log takes the place of its copy. Each write fails in each way,
// or waits while a broker sweeps. The bucket has the last value of each key all the time. The next
// leader replaces the copy, and nothing else stays in the bucket.
func TestFaultsOfANewCopy(t *testing.T) {
	testenv.CI(t)
	testenv.NoRace(t)
	t.Parallel()
	const records, size = 8, 2500
	l := startLedger(t, map[string]string{"internal.segment.bytes": "3000"})
	for i := range records {
		l.put(strings.Repeat(string(rune('a'+i)), size), []string{"early", "late"}[2*i/records])
		l.seal()
	}
	l.awaitLive(records)
	l.compact()

	c := testfault.OpenCluster(t, l.database, &testfault.Memory{})
	for _, key := range l.objects() {
		c.Bucket.Store(key, l.get(key))
	}
	l.bucket.Bucket = c.Bucket
	rewind := c.Mark(t)

	cfg := c.Sweeper()
	cfg.Self = 1
	cfg.Partitions = l.replicas
	upload := func(ctx context.Context, m *tiering.Manager) error { return m.UploadOnce(ctx, l.partition) }
	testfault.Each(t, allFaults, func(t *testing.T, p *testfault.Process) {
		l.t = t
		wantWhole := func(when string) {
			if end := l.copied(when); end != records {
				t.Fatalf("%s: the copy ends at %d", when, end)
			}
		}
		rewind(t)
		runBroker(t, p, c.URL, cfg, upload, func() {
			c.Sweep(t)
			wantWhole("while a write waits")
		})
		wantWhole("after the fault")

		must(t, upload(t.Context(), tiering.New(cfg)))
		if strays := c.Settle(t); len(strays) > 0 || l.copyBytes() > 3*size {
			t.Errorf("the copy has %d bytes, and nobody needs %q", l.copyBytes(), strays)
		}
		wantWhole("in the end")
	})
}
