// Package deadbrokers has the controller's job for fenced brokers that are automatic or draining, so that
// nobody is expected to start their ids again. It does what the planner cannot: it recovers their
// stranded partitions if the topic allows unclean elections, and unregisters those without replicas.
package deadbrokers

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/base/jobs"
	"varve/internal/config"
	"varve/metadata"
)

// successorWait is how long a broker is awaited once a newer one has its address. Addresses are
// also reused when machines only restart.
const successorWait = time.Minute

// Store is what the job needs of Postgres.
type Store interface {
	Version(ctx context.Context) (int64, error)
	RemoveDeadBroker(ctx context.Context, id metadata.BrokerID) error
	ElectLeaders(ctx context.Context, kind metadata.ElectionType, tps []metadata.TopicPartition) ([]error, error)
}

// Config of the job. All fields are required.
type Config struct {
	Store    Store
	Image    func() *metadata.Image
	Settings func() *config.Broker // current, dynamic ones included
	Now      func() time.Time
	Logger   *slog.Logger
}

// NewJob returns the job, which runs on the controller.
func NewJob(cfg Config) jobs.Job {
	d := &deadBrokers{cfg: cfg}
	return jobs.Job{Name: "dead-brokers", Every: time.Second, Scope: jobs.Controller, RunOnce: d.runOnce,
		Standby: d.reset}
}

type deadBrokers struct {
	cfg   Config
	since map[metadata.BrokerEpoch]time.Time // from when each registration was seen fenced without a break
}

func (d *deadBrokers) reset() { d.since = nil }

func (d *deadBrokers) runOnce(ctx context.Context) error {
	im := d.cfg.Image()
	dead := d.observe(im)
	if len(dead) == 0 {
		return nil
	}

	// No broker can come back during an outage of Postgres, so that time does not count.
	if version, err := d.cfg.Store.Version(ctx); err != nil || version < im.Version || im.History.Unsettled {
		d.reset()
		return err
	}
	return errors.Join(d.electStranded(ctx, im, dead), d.unregisterEmpty(ctx, im, dead))
}

// observe returns the brokers that this job is for, and how long each has been dead.
func (d *deadBrokers) observe(im *metadata.Image) map[metadata.BrokerID]time.Duration {
	now, before := d.cfg.Now(), d.since
	d.since = map[metadata.BrokerEpoch]time.Time{}
	dead := map[metadata.BrokerID]time.Duration{}
	for id, b := range im.Brokers {
		if b.Fenced && (b.AutoID || b.Draining) {
			since, seen := before[b.Epoch]
			if !seen {
				since = now
			}
			d.since[b.Epoch], dead[id] = since, now.Sub(since)
		}
	}
	return dead
}

func (d *deadBrokers) electStranded(ctx context.Context, im *metadata.Image,
	dead map[metadata.BrokerID]time.Duration) error {
	cfg := d.cfg.Settings()
	lost := map[metadata.BrokerID]bool{}
	for id, absence := range dead {
		lost[id] = absence >= cfg.Balance.ReplaceAfter ||
			absence >= successorWait && hasSuccessor(im, im.Brokers[id])
	}
	awaited := func(id metadata.BrokerID) bool { return !lost[id] }

	var stranded []metadata.TopicPartition
	for _, t := range im.Topics {
		for _, p := range t.Partitions {
			if !slices.ContainsFunc(p.Replicas, awaited) && cfg.Topic(t.Configs).UncleanLeaderElection &&
				metadata.ElectOutside(p, im.Brokers, 0) != p {
				stranded = append(stranded, p.TopicPartition)
			}
		}
	}
	const maxElections = 1000 // in one transaction
	for some := range slices.Chunk(stranded, maxElections) {
		if _, err := d.cfg.Store.ElectLeaders(ctx, metadata.ElectUnclean, some); err != nil {
			return err
		}
	}
	return nil
}

// hasSuccessor reports whether a live broker with a later id has the address of dead.
func hasSuccessor(im *metadata.Image, dead *metadata.Broker) bool {
	for id, b := range im.Brokers {
		if _, shared := metadata.SharedAddress(dead, b); shared && id > dead.ID && im.Live(id) {
			return true
		}
	}
	return false
}

func (d *deadBrokers) unregisterEmpty(ctx context.Context, im *metadata.Image,
	dead map[metadata.BrokerID]time.Duration) error {
	for id, absence := range dead {
		if absence < d.cfg.Settings().BrokerSessionTimeout || hasVisibleReplicas(im, id) {
			continue
		}
		switch err := d.cfg.Store.RemoveDeadBroker(ctx, id); {
		case err == nil:
			d.cfg.Logger.Info("dead broker without replicas unregistered", "broker", id)
		case errors.Is(err, kerr.InvalidRequest), errors.Is(err, kerr.BrokerIDNotRegistered):
			// The image is behind, or a deleted topic needs the broker. An attempt locks all brokers.
			d.cfg.Logger.Debug("dead broker not unregistered", "broker", id, "error", err)
			delete(d.since, im.Brokers[id].Epoch)
		default:
			return err
		}
	}
	return nil
}

func hasVisibleReplicas(im *metadata.Image, id metadata.BrokerID) bool {
	has := func(p *metadata.Partition) bool { return slices.Contains(p.Replicas, id) }
	for _, t := range im.Topics {
		if t.IsVisible() && slices.ContainsFunc(t.Partitions, has) {
			return true
		}
	}
	return false
}
