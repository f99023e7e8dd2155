package takeover

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/cluster/unwritable"
	"varve/internal/config/feature"
	"varve/metadata"
)

// An outage is when a broker lacks the bucket.
type outage struct{ from, to time.Duration }

// outcome is what simulate has seen.
type outcome struct {
	elections map[metadata.BrokerID]int // by the broker that has held them
	probes    int
	left      unwritable.Set
}

// simulate runs both jobs on two brokers for two minutes. Broker 1 is the controller, and leads a partition.
func simulate(t *testing.T, outages [2]outage, recovery metadata.Recovery) outcome {
	t.Helper()
	p := &metadata.Partition{Leader: 1, Replicas: []metadata.BrokerID{1}, ISR: []metadata.BrokerID{1},
		Dirs: []metadata.DirID{{}}, BucketInSync: true, Recovery: recovery}
	im := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{{}: {Partitions: []*metadata.Partition{p}}},
		BrokerConfigs: map[metadata.BrokerID]map[string]string{-2: {feature.Name: "5"}},
		Brokers: map[metadata.BrokerID]*metadata.Broker{1: {ID: 1, MaxFeatureLevel: 5},
			2: {ID: 2, MaxFeatureLevel: 5}}}
	image := func() *metadata.Image { return im }
	logger := slog.New(slog.DiscardHandler)

	var out outcome
	var elapsed time.Duration
	var all []jobs.Job
	var results [2]Access
	var stores [2]countingStore
	for i, o := range outages {
		self := metadata.BrokerID(i + 1)
		check := func(context.Context) error {
			if o.from <= elapsed && elapsed < o.to {
				return errors.New("away")
			}
			return nil
		}
		all = append(all, NewAccessJob(AccessConfig{Self: self, Image: image, Result: &results[i], Logger: logger,
			IsRefusing: func() bool { return recovery == metadata.Recovered && check(t.Context()) != nil },
			Probe: func(ctx context.Context, _ bool) error {
				out.probes++
				return check(ctx)
			}}))
		all = append(all, NewJob(Config{Self: self, Store: &stores[i], Image: image, Logger: logger, CheckBucket: check,
			IsController: func() bool { return self == 1 }, After: func() time.Duration { return 0 },
			CanFence: func(context.Context) (bool, error) { return true, nil },
			Now:      func() time.Time { return time.Unix(1e9, 0).Add(elapsed) }}))
	}

	for ; elapsed < 2*time.Minute; elapsed += accessInterval {
		for _, job := range all {
			_ = job.RunOnce(t.Context()) // it fails without the bucket
		}
		out.left = unwritable.Set{}.WithBucket(1, 0, results[0].Get()).WithBucket(2, 0, results[1].Get())
		next := *im
		next.BrokerConfigs = map[metadata.BrokerID]map[string]string{-2: im.BrokerConfigs[-2],
			unwritable.StoreID: out.left}
		im = &next
	}
	out.elections = map[metadata.BrokerID]int{1: stores[0].calls, 2: stores[1].calls}
	return out
}

func TestAnotherBrokerActsForAControllerWithoutTheBucket(t *testing.T) {
	t.Parallel()
	for _, recovery := range []metadata.Recovery{metadata.Recovered, metadata.Recovering} {
		got := simulate(t, [2]outage{{0, time.Minute}}, recovery)
		if got.elections[2] == 0 || len(got.left) > 0 {
			t.Errorf("recovery %v: %+v", recovery, got)
		}
	}
}

func TestNothingMovesInACommonOutage(t *testing.T) {
	t.Parallel()
	const begin, end = 10 * time.Second, time.Minute
	for _, skew := range []time.Duration{-4 * time.Second, 0, 4 * time.Second} {
		for _, other := range []outage{{begin + skew, end + skew}, {begin + skew, end - skew}} {
			got := simulate(t, [2]outage{{begin, end}, other}, metadata.Recovered)
			if got.elections[1]+got.elections[2] > 0 || len(got.left) > 0 {
				t.Errorf("with %v: %+v", other, got)
			}
		}
	}
}

func TestAHealthyClusterSendsNoProbes(t *testing.T) {
	t.Parallel()
	if got := simulate(t, [2]outage{}, metadata.Recovered); got.probes > 0 {
		t.Errorf("%d probes", got.probes)
	}
}

func TestALeaderWithAFullDiskYieldsOnceThatHasLasted(t *testing.T) {
	t.Parallel()
	dirs, one := []metadata.DirID{{1}}, []metadata.BrokerID{1}
	p := &metadata.Partition{Leader: 1, Replicas: one, ISR: one, Dirs: dirs, BucketInSync: true}
	full := unwritable.NewSet(1, 0, []unwritable.Dir{{ID: dirs[0], Reason: unwritable.Full}})
	im := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{{}: {Partitions: []*metadata.Partition{p}}},
		BrokerConfigs: map[metadata.BrokerID]map[string]string{unwritable.StoreID: full},
		Brokers:       map[metadata.BrokerID]*metadata.Broker{1: {ID: 1, Dirs: dirs}, 2: {ID: 2}}}

	start := time.Unix(1e9, 0)
	ages := reportAges{}.updated(im, start)
	early, late := ages.yielding(im, start), ages.yielding(im, start.Add(yieldAfter))
	if len(early) > 0 || len(late) != 1 {
		t.Errorf("%d yield at once, and %d later", len(early), len(late))
	}
}
