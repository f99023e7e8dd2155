package group

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/test/testpg"
)

// BenchmarkCommits has the clients of 50 groups commit 10 partitions each, as fast as they are
// answered. An operation is one request.
func BenchmarkCommits(b *testing.B) {
	for _, clients := range []int{1, 4, 16} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) { benchmarkCommits(b, 50, clients, 10) })
	}
}

func benchmarkCommits(b *testing.B, groups, clients, partitions int) {
	h := newHouse(b, testpg.URL(b))
	h.createTopic(b, "many", clients*partitions)
	counted := &countingStore{completeStore: h.store}
	c := h.own(b, func(cfg *Config) { cfg.Store = counted })

	var left atomic.Int64
	left.Store(int64(b.N))
	var work sync.WaitGroup
	counted.commits.Store(0)
	b.ResetTimer()
	start := time.Now()
	for g := range groups {
		for k := range clients {
			work.Go(func() {
				r := commitRequest(fmt.Sprintf("group-%d", g), "", -1, 0, 0)
				r.Topics[0].Topic = "many"
				r.Topics[0].Partitions = nil
				for p := range partitions {
					partition := kmsg.NewOffsetCommitRequestTopicPartition()
					partition.Partition = int32(k*partitions + p)
					r.Topics[0].Partitions = append(r.Topics[0].Partitions, partition)
				}
				for left.Add(-1) >= 0 {
					for p := range r.Topics[0].Partitions {
						r.Topics[0].Partitions[p].Offset++
					}
					code := commitCode(c.OffsetCommit(b.Context(), r))
					if code != 0 {
						b.Error(kerr.ErrorForCode(code))
						return
					}
				}
			})
		}
	}
	work.Wait()

	seconds := time.Since(start).Seconds()
	b.ReportMetric(float64(b.N*partitions)/seconds, "offsets/s")
	b.ReportMetric(float64(b.N*partitions)/float64(max(counted.commits.Load(), 1)), "offsets/tx")
	b.ReportMetric(0, "ns/op")
}
