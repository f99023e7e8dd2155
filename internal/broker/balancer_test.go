package broker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"
	"time"

	"varve/internal/base/jobs"
	"varve/internal/cluster/balancer"
	"varve/internal/cluster/planner"
	"varve/internal/config"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
	"varve/metadata"
)

// A balancedCluster is in-process brokers with one topic. It implements balancer.Images.
type balancedCluster struct {
	t        *testing.T
	url      string
	manual   bool // the brokers run no jobs
	store    *postgres.Store
	image    *metadata.Image
	settings map[int]*config.Broker
	brokers  map[int]*Broker
}

func startBalancedCluster(t *testing.T, url string, manual bool, partitions int, racks ...string) *balancedCluster {
	c := &balancedCluster{t: t, url: url, manual: manual, settings: map[int]*config.Broker{},
		brokers: map[int]*Broker{}}
	for _, rack := range racks {
		c.add(rack)
	}
	var err error
	c.store, err = postgres.Open(t.Context(), postgres.Config{URL: url})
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

func (c *balancedCluster) add(rack string) {
	id := len(c.brokers) + 1
	settings, err := config.NewBroker(map[string]string{"node.id": fmt.Sprint(id), "broker.rack": rack,
		"listeners": "PLAINTEXT://127.0.0.1:0", "varve.http.listen": "127.0.0.1:0", "log.dirs": c.t.TempDir(),
		"varve.metadata.url": c.url, "varve.replace.after.ms": "60000"})
	c.check(err)
	c.settings[id] = settings
	c.start(id)
}

func (c *balancedCluster) start(id int) {
	cfg := Config{Settings: c.settings[id], Migrate: true}
	if c.manual {
		cfg.Jobs = &jobs.Manual{}
	}
	b, err := Start(c.t.Context(), cfg)
	c.check(err)
	c.t.Cleanup(func() { _ = b.Stop() })
	c.brokers[id] = b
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
	c := startBalancedCluster(t, testpg.URL(t), false, 60, "", "", "")
	c.add("")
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
	c := startBalancedCluster(t, pg.URL(), true, 10, "a", "a", "b", "c", "c")
	first, now, epoch := c.image, time.Now(), 0
	job := balancer.New(balancer.Config{Store: c.store, Images: c, Static: c.settings[1],
		ControllerEpoch: func() int64 { return int64(epoch) }, Now: func() time.Time { return now },
		Logger: slog.New(slog.DiscardHandler)}).Job()
	run := func(seconds int) {
		for range seconds / 3 {
			now = now.Add(3 * time.Second)
			if job.RunOnce(t.Context()) != nil {
				testwait.Until(t, time.Minute, "a controller", func() bool {
					epoch = testpg.Count(t, c.url, `SELECT epoch FROM controller_epoch`)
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
		c.check(c.brokers[5].Stop())
		nothingMoves(45)
		c.start(5)
		nothingMoves(15)
	}

	c.check(c.brokers[4].Stop()) // its rack is lost, and half of that returns
	c.check(c.brokers[5].Stop())
	nothingMoves(120)
	c.start(4)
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
