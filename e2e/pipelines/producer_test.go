//go:build e2e

package pipelines

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
)

// A steadyProducer writes records until it is told to stop.
type steadyProducer struct {
	cancel context.CancelFunc
	sent   chan map[string]int
}

// produce begins to write value(0), value(1) and so on, one each two milliseconds.
func produce(ctx context.Context, t *testing.T, c *testcluster.Cluster, topic string,
	value func(n int) string) *steadyProducer {
	t.Helper()
	client := newClient(t, c)
	producing, cancel := context.WithCancel(ctx)
	p := &steadyProducer{cancel: cancel, sent: make(chan map[string]int, 1)}

	go func() {
		sent := map[string]int{}
		beat := time.NewTicker(2 * time.Millisecond)
		defer beat.Stop()
		for n := 0; producing.Err() == nil; n++ {
			v := value(n)
			sent[v]++
			client.Produce(ctx, &kgo.Record{Topic: topic, Key: fmt.Append(nil, n), Value: []byte(v)},
				func(_ *kgo.Record, err error) {
					if err != nil {
						t.Errorf("record %d: %v", n, err)
					}
				})
			<-beat.C
		}

		if err := client.Flush(ctx); err != nil {
			t.Errorf("flush: %v", err)
		}
		p.sent <- sent
	}()
	return p
}

// stop ends the producer. It returns how often each value was written, and their sum.
func (p *steadyProducer) stop() (sent map[string]int, total int) {
	p.cancel()
	sent = <-p.sent
	for _, n := range sent {
		total += n
	}
	return sent, total
}
