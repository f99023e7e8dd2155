//go:build e2e

package orchestrator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/health"
	"varve/internal/test/testwait"
)

const (
	// timeout bounds what has to happen. Brokers without a node.id are replaced within four minutes.
	timeout = 6 * time.Minute
	// replaceAfter is the default of varve.replace.after.ms, for a broker with a node.id and no successor.
	replaceAfter   = 15 * time.Minute
	requestTimeout = 30 * time.Second
)

// awaitHealthy starts the kept disks and at least three brokers, and waits until all replicas are in sync.
func (c *cluster) awaitHealthy() {
	c.start(slices.DeleteFunc(c.stopped(machines), func(m int) bool { return !c.kept[m] }))
	c.scaleOut(replicas)

	var report health.Report
	check := func() (err error) {
		report, err = c.health()
		if err != nil && !*patient && len(c.running(machines)) < c.peak && awaitsAbsentBroker(report) {
			c.logf("scale out to %d instead of waiting for varve.replace.after.ms", c.peak)
			c.scaleOut(c.peak)
		}
		return err
	}
	err := testwait.Retry(timeout, time.Second, check)
	if err != nil && (*patient || awaitsAbsentBroker(report)) {
		c.logf("wait for varve.replace.after.ms")
		err = testwait.Retry(replaceAfter, time.Second, check)
	}
	c.must(err)
	c.disturbed = false
	c.logf("healthy on %v", c.running(machines))
}

func (c *cluster) scaleOut(n int) {
	c.start(firstN(c.stopped(machines), n-len(c.running(machines))))
	c.peak = max(c.peak, len(c.running(machines)))
}

// awaitsAbsentBroker reports whether all partitions have leaders, and the long countdown to a repair runs.
func awaitsAbsentBroker(r health.Report) bool {
	return r.Leaderless == 0 && slices.ContainsFunc(r.Brokers, func(b health.BrokerStatus) bool {
		return b.ReplacedInMs != nil && *b.ReplacedInMs > timeout.Milliseconds() &&
			*b.ReplacedInMs < (replaceAfter-3*time.Second).Milliseconds()
	})
}

// health returns an error unless the cluster's report, its metadata and each broker's /syncz are healthy.
func (c *cluster) health() (health.Report, error) {
	running := c.running(machines)
	c.must(c.probe("/livez", running))
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Address(running[0])))
	c.must(err)
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), requestTimeout)
	defer cancel()

	r, err := health.Assessment(ctx, cl)
	if err != nil {
		return r, err
	}
	if !r.Healthy {
		return r, fmt.Errorf("not healthy: %q\nblocked: %+v\nfindings: %+v", r.Reasons, r.Blocked, r.Findings)
	}

	topics, err := kadm.NewClient(cl).ListTopics(ctx)
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if len(p.ISR) < c.plan.replicas {
			err = fmt.Errorf("%s-%d has the ISR %v of %v", p.Topic, p.Partition, p.ISR, p.Replicas)
		}
	})
	return r, errors.Join(err, c.probe("/syncz", running))
}

func (c *cluster) probe(path string, chosen []int) error {
	return atOnce(chosen, func(m int) error {
		response, err := (&http.Client{Timeout: requestTimeout}).Get("http://" + c.Broker(m).HTTP + path)
		if err != nil {
			return err
		}
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s: %s", path, response.Status, body)
		}
		return errors.Join(err, response.Body.Close())
	})
}
