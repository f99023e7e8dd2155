//go:build e2e

package pipelines

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

// progress counts the committed records of a topic while they come.
type progress struct {
	t      *testing.T
	ctx    context.Context
	reader *kgo.Client
	began  time.Time
	count  int
}

func watch(ctx context.Context, t *testing.T, c *testcluster.Cluster, topic string) *progress {
	return &progress{t: t, ctx: ctx, began: time.Now(), reader: newClient(t, c, kgo.ConsumeTopics(topic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))}
}

// await returns when there are n records, and logs how long that took.
func (p *progress) await(n int) {
	p.t.Helper()
	for p.count < n {
		fetches := p.reader.PollFetches(p.ctx)
		if p.ctx.Err() != nil {
			p.t.Fatalf("%d records have come, not %d", p.count, n)
		}
		p.count += fetches.NumRecords()
	}
	p.t.Logf("%d records after %v", p.count, time.Since(p.began).Round(time.Millisecond))
}
