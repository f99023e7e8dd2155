package takeover

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/cluster/unwritable"
	"varve/metadata"
)

const (
	accessInterval = time.Second
	// failuresToReport is how many probes in a row must fail. One may just be slow.
	failuresToReport = 2
	// runsPerProbe spaces the probes out while they succeed, and no broker lacks the bucket.
	runsPerProbe = 5
)

// AccessConfig of the job that finds out whether this broker can write to the bucket. All fields are required.
type AccessConfig struct {
	Self  metadata.BrokerID
	Image func() *metadata.Image
	// IsRefusing reports whether a partition that this broker leads refuses writes for lack of the bucket.
	IsRefusing func() bool
	// Probe reads from the bucket and, with write, also writes. It returns within two seconds.
	Probe func(ctx context.Context, write bool) error
	// Result is where the job keeps its finding.
	Result *Access
	Logger *slog.Logger
}

// Access is what this broker has to report of the bucket. The zero value is ready, and safe for concurrent use.
type Access struct {
	value atomic.Value
}

// Get returns the current report.
func (a *Access) Get() unwritable.BucketAccess {
	access, _ := a.value.Load().(unwritable.BucketAccess)
	return access
}

// NewAccessJob returns the job. It sends no request unless a partition waits for the bucket, or a broker lacks it.
func NewAccessJob(cfg AccessConfig) jobs.Job {
	c := &accessChecker{AccessConfig: cfg}
	return jobs.Job{Name: "bucket-access", Every: accessInterval, RunOnce: c.runOnce}
}

type accessChecker struct {
	AccessConfig
	failures    int // of probes, in a row
	waitingRuns int // in a row, in which a partition has waited

	// Of the partitions in image that have the bucket in sync:
	image  *metadata.Image
	leads  bool // this broker leads one
	awaits bool // one is offline, or this broker rebuilds one
}

func (c *accessChecker) runOnce(ctx context.Context) error {
	im := c.Image()
	c.observe(im)
	if c.awaits || c.leads && c.IsRefusing() {
		c.waitingRuns++
	} else {
		c.waitingRuns = 0
	}

	// Most takeovers end before their second run, and cost no probe.
	isAsked := unwritable.In(im).FirstReporting(unwritable.NoBucket, im.Brokers) != metadata.NoBroker
	if !isAsked && c.failures == 0 && c.waitingRuns%runsPerProbe != 2 {
		c.report("", nil)
		return nil
	}

	// All brokers write to one name, which some stores throttle. So one that has succeeded goes on by reading.
	err := c.Probe(ctx, c.Result.Get() != unwritable.HasBucket)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		c.failures++
	} else {
		c.failures = 0
	}

	switch {
	case c.failures >= failuresToReport:
		c.report(unwritable.NoBucket, err)
	case c.failures == 0 && isAsked:
		c.report(unwritable.HasBucket, nil)
	default:
		c.report("", nil)
	}
	return nil
}

func (c *accessChecker) observe(im *metadata.Image) {
	if im == c.image {
		return
	}
	c.image, c.leads, c.awaits = im, false, false
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			if !p.BucketInSync {
				continue
			}
			isOwn := p.Leader == c.Self
			c.leads = c.leads || isOwn
			c.awaits = c.awaits || p.Leader == metadata.NoBroker || isOwn && p.Recovery == metadata.Recovering
		}
	}
}

func (c *accessChecker) report(access unwritable.BucketAccess, cause error) {
	before := c.Result.Get()
	c.Result.value.Store(access)

	switch {
	case access == before:
	case access == unwritable.NoBucket:
		c.Logger.Error("this broker cannot write to the bucket", "error", cause,
			"hint", "check its credentials and its network; brokers that can write take over its partitions that "+
				"have the bucket in sync")
	case before == unwritable.NoBucket:
		c.Logger.Info("this broker can write to the bucket again")
	}
}
