package takeover

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/metadata"
)

type countingStore struct{ calls int }

func (s *countingStore) TakeOver(context.Context, []*metadata.Partition, metadata.TopicID, bool) (int, error) {
	s.calls++
	return 0, nil
}

func TestWhenAPartitionStopsWaitingForItsDisk(t *testing.T) {
	t.Parallel()
	const never = time.Duration(-1)
	for name, c := range map[string]struct {
		change func(*Config, *metadata.Image)
		want   time.Duration
	}{
		"may return": {func(*Config, *metadata.Image) {}, 10 * time.Second},
		"wiped":      {func(_ *Config, im *metadata.Image) { im.Brokers[1].Dirs = nil }, settleTime},
		"crashed, with the bucket in sync": {func(_ *Config, im *metadata.Image) {
			im.Partition(metadata.TopicPartition{}).BucketInSync = true
		}, settleTime},
		"stopped, with the bucket in sync": {func(_ *Config, im *metadata.Image) {
			im.Partition(metadata.TopicPartition{}).BucketInSync = true
			im.Brokers[1].InShutdown = true
		}, 10 * time.Second},
		"stopped, and strict": {func(_ *Config, im *metadata.Image) {
			im.Partition(metadata.TopicPartition{}).BucketInSync = true
			im.Topics[metadata.TopicID{}].Configs = map[string]string{config.ReplicationPath: "bucket",
				config.ReplicationFallback: "none"}
			im.Brokers[1].InShutdown = true
		}, settleTime},
		"new pool": {func(c *Config, _ *metadata.Image) { c.EmptyDisk = true }, settleTime},
		"level 3":  {func(_ *Config, im *metadata.Image) { im.BrokerConfigs[-2][feature.Name] = "3" }, never},
		"standby":  {func(c *Config, _ *metadata.Image) { c.IsController = func() bool { return false } }, never},
		"no bucket": {func(c *Config, _ *metadata.Image) {
			c.CheckBucket = func(context.Context) error { return errors.New("away") }
		}, never},
	} {
		dirs, one := []metadata.DirID{uuid.New()}, []metadata.BrokerID{1}
		p := &metadata.Partition{Leader: metadata.NoBroker, Replicas: one, ISR: one, Dirs: dirs}
		im := &metadata.Image{Topics: map[metadata.TopicID]*metadata.Topic{{}: {Partitions: []*metadata.Partition{p}}},
			BrokerConfigs: map[metadata.BrokerID]map[string]string{-2: {feature.Name: "4"}},
			Brokers: map[metadata.BrokerID]*metadata.Broker{2: {ID: 2, MaxFeatureLevel: 4},
				1: {ID: 1, MaxFeatureLevel: 4, Fenced: true, Dirs: dirs}}}
		store, elapsed := &countingStore{}, time.Duration(0)
		cfg := Config{Store: store, Image: func() *metadata.Image { return im }, Logger: slog.New(slog.DiscardHandler),
			IsController: func() bool { return true }, After: func() time.Duration { return 10 * time.Second },
			CheckBucket: func(context.Context) error { return nil },
			CanFence:    func(context.Context) (bool, error) { return true, nil },
			Now:         func() time.Time { return time.Unix(1e9, 0).Add(elapsed) }}
		c.change(&cfg, im)

		job, got := NewJob(cfg), never
		for ; elapsed < time.Minute; elapsed += interval {
			if _ = job.RunOnce(t.Context()); store.calls > 0 && got == never {
				got = elapsed
			}
		}
		if got != c.want || store.calls > 1 {
			t.Errorf("%s: %d attempts, the first after %v; want one after %v", name, store.calls, got, c.want)
		}
	}
}
