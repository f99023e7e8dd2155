package broker_test

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"varve/internal/cluster/balancer"
	"varve/internal/cluster/planner"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/test/testcluster"
	"varve/internal/test/testcluster/inprocess"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// A balancedCluster is in-process brokers with one topic. It implements balancer.Images.
type balancedCluster struct {
	*testcluster.Cluster
	t        *testing.T
	store    *postgres.Store
	image    *metadata.Image
	settings *config.Broker // of the last broker started
}

func startBalancedCluster(t *testing.T, partitions int, racks []string,
	options ...testcluster.ClusterOption) *balancedCluster {
	c := &balancedCluster{t: t}
	c.Cluster = testcluster.New(t, testcluster.Brokers(0), testcluster.DefaultIntervals(),
		inprocess.Run(func(settings *config.Broker) { c.settings = settings }),
		testcluster.Set("varve.replace.after.ms", "60000"), testcluster.Options(options...))
	for _, rack := range racks {
		c.Add(t, testcluster.Set("broker.rack", rack))
	}
	var err error
	c.store, err = postgres.Open(t.Context(), postgres.Config{URL: c.DatabaseURL()})
	c.check(err)
	t.Cleanup(c.store.Close)

	c.check(c.Refresh(t.Context()))
	topics := []metadata.NewTopic{{Name: "t"}}
	topics[0].Assignment, err = metadata.Place(c.image.Brokers, 0, partitions, 3, 0)
	c.check(err)
	topics[0].Assignment = planner.EvenOut(c.image, topics)[0]
	_, err = c.store.CreateTopics(t.Context(), topics, false)
	c.check(err)
	c.check(c.Refresh(t.Context()))
	return c
}

func (c *balancedCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *balancedCluster) Image() *metadata.Image { return c.image }

func (c *balancedCluster) Refresh(ctx context.Context) error {
	im, err := c.store.Snapshot(ctx)
	if err == nil {
		c.image = im
	}
	return err
}

// has reports whether the brokers have these numbers of replicas, all in sync.
func (c *balancedCluster) has(want ...int) bool {
	c.check(c.Refresh(c.t.Context()))
	got := make([]int, len(want))
	for _, p := range c.image.ByName["t"].Partitions {
		if len(p.ISR) != len(p.Replicas) {
			return false
		}
		for _, id := range p.Replicas {
			got[id-1]++
		}
	}
	return slices.Equal(got, want)
}

func TestClusterScalesByItself(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := startBalancedCluster(t, 60, []string{"", "", ""})
	c.Add(t)
	testwait.Until(t, time.Minute, "even replicas and leaders", func() bool {
		leaders := map[metadata.BrokerID]int{}
		for _, p := range c.image.ByName["t"].Partitions {
			leaders[p.Leader]++
		}
		return c.has(45, 45, 45, 45) && slices.Max(slices.Collect(maps.Values(leaders))) == 15
	})

	c.check(c.store.SetDraining(t.Context(), 1, true))
	testwait.Until(t, time.Minute, "the drain", func() bool { return c.has(0, 60, 60, 60) })
}

// The test runs the job in the controller's place, with a clock of its own.
func TestFaultsCauseNoStormOfMoves(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	pg := testpg.Server(t)
	c := startBalancedCluster(t, 10, []string{"a", "a", "b", "c", "c"}, testcluster.Postgres(pg),
		testcluster.ManualJobs())
	first, now, epoch := c.image, time.Now(), 0
	job := balancer.New(balancer.Config{Store: c.store, Images: c, Static: c.settings,
		ControllerEpoch: func() int64 { return int64(epoch) }, Now: func() time.Time { return now },
		Logger: slog.New(slog.DiscardHandler)}).Job()
	run := func(seconds int) {
		for range seconds / 3 {
			now = now.Add(3 * time.Second)
			if job.RunOnce(t.Context()) != nil {
				testwait.Until(t, time.Minute, "a controller", func() bool {
					epoch = testpg.Count(t, c.DatabaseURL(), `SELECT epoch FROM controller_epoch`)
					return job.RunOnce(t.Context()) == nil
				})
			}
		}
	}
	nothingMoves := func(seconds int) {
		t.Helper()
		c.check(c.Refresh(t.Context()))
		run(seconds)
		c.check(c.Refresh(t.Context()))
		for _, p := range c.image.ByName["t"].Partitions {
			if !slices.Equal(p.Replicas, first.Partition(p.TopicPartition).Replicas) {
				t.Fatalf("moved: %+v", p)
			}
		}
	}

	for range 2 { // a broker flaps
		c.Broker(5).Stop(t)
		nothingMoves(45)
		c.Broker(5).Start(t)
		nothingMoves(15)
	}

	c.Broker(4).Stop(t) // its rack is lost, and half of that returns
	c.Broker(5).Stop(t)
	nothingMoves(120)
	c.Broker(4).Start(t)
	nothingMoves(15)

	pg.Stop()
	for range 30 {
		now = now.Add(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		if job.RunOnce(ctx) == nil {
			t.Error("the job succeeded without Postgres")
		}
		cancel()
	}
	pg.Start()
	testwait.Until(t, time.Minute, "Postgres", func() bool { return c.Refresh(t.Context()) == nil })
	nothingMoves(15)

	testwait.Until(t, time.Minute, "the replacement of broker 5", func() bool {
		run(15)
		return c.has(5, 5, 10, 10, 0)
	})
}
