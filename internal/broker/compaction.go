package broker

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"varve/internal/admin/health"
	"varve/internal/base/jobs"
	"varve/metadata"
)

// overdueJob counts the partitions that are led here, and that the health check compaction names.
func (b *broker) overdueJob() jobs.Job {
	gauge := promauto.With(b.reg).NewGauge(prometheus.GaugeOpts{Name: "varve_tier_compaction_overdue_partitions",
		Help: "Partitions led here whose compaction in the bucket has been overdue for five minutes."})
	count := func(ctx context.Context) error {
		if b.publisher.Refused() {
			return jobs.ErrSkipped
		}
		im := b.publisher.Image()
		c, err := health.CompactionOf(im, b.cfg, true).WithOverdue(ctx, b.store)
		if err != nil {
			return err
		}

		led := 0
		for _, o := range c.Overdue {
			if p := im.Partition(o.TopicPartition); p != nil && p.Leader == metadata.BrokerID(b.cfg.NodeID) {
				led++
			}
		}
		gauge.Set(float64(led))
		return nil
	}
	return jobs.Job{Name: "compact-overdue", Every: time.Minute, RunOnce: count}
}

// compaction leaves unknown what Postgres does not tell in time.
func (a assessor) compaction(im *metadata.Image) *health.Compaction {
	c := health.CompactionOf(im, a.b.cfg, true)
	read, err := sharedProbe(&a.b.healthProbes, "compaction", storeProbeTimeout,
		func(ctx context.Context) (*health.Compaction, error) { return c.WithOverdue(ctx, a.b.store) })
	if err != nil {
		return c
	}
	return read
}
