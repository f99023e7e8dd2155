package takeover

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/base/jobs"
	"varve/metadata"
)

const (
	// responseTimeout is how late a response may be, as for a follower's fetch.
	responseTimeout = time.Second
	// probersPerLeader is how many brokers probe one. If they die with it, its session still ends it.
	probersPerLeader = 2
)

// Peers sends requests on connections that it keeps, as transport.Peers does.
type Peers interface {
	Ask(ctx context.Context, broker metadata.BrokerID, req kmsg.Request) (kmsg.Response, error)
}

// ProbeConfig of the probe job. All fields are required.
type ProbeConfig struct {
	Self  metadata.BrokerID
	Image func() *metadata.Image
	Peers Peers
	// Suspect is membership.Node.Suspect, which decides whether the broker is fenced.
	Suspect func(metadata.BrokerID)
}

// NewProbeJob returns a job that notices the death of leaders from which no follower fetches, if their partitions
// could be taken over. Without such partitions it sends nothing.
func NewProbeJob(cfg ProbeConfig) jobs.Job {
	p := &prober{ProbeConfig: cfg}
	return jobs.Job{Name: "leader-probe", Every: interval, RunOnce: p.runOnce}
}

type prober struct {
	ProbeConfig
	image   *metadata.Image
	leaders []metadata.BrokerID // to probe, by image
}

func (p *prober) runOnce(ctx context.Context) error {
	if im := p.Image(); im != p.image {
		p.image, p.leaders = im, probedBy(p.Self, im)
	}

	var probes sync.WaitGroup
	defer probes.Wait()
	for _, id := range p.leaders {
		probes.Go(func() {
			soon, cancel := context.WithTimeout(ctx, responseTimeout)
			defer cancel()
			if _, err := p.Peers.Ask(soon, id, kmsg.NewPtrApiVersionsRequest()); err != nil && ctx.Err() == nil {
				p.Suspect(id)
			}
		})
	}
	return nil
}

// probedBy returns those of the live brokers before self, in a ring of ids, that lead a partition whose only other
// in-sync replica is the bucket.
func probedBy(self metadata.BrokerID, im *metadata.Image) (leaders []metadata.BrokerID) {
	ring := slices.DeleteFunc(slices.Sorted(maps.Keys(im.Brokers)),
		func(id metadata.BrokerID) bool { return !im.Live(id) })
	place := slices.Index(ring, self)
	if place < 0 {
		return nil
	}

	alone := map[metadata.BrokerID]bool{}
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			if p.BucketInSync && len(p.ISR) == 1 {
				alone[p.Leader] = true
			}
		}
	}

	for back := 1; back <= probersPerLeader && back < len(ring); back++ {
		if id := ring[(place-back+len(ring))%len(ring)]; alone[id] {
			leaders = append(leaders, id)
		}
	}
	return leaders
}
