package deadbrokers

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"varve/internal/config"
	"varve/metadata"
)

type fakeDeadStore struct {
	outage error
	did    string
}

func (s *fakeDeadStore) Version(context.Context) (int64, error) { return 0, s.outage }

func (s *fakeDeadStore) RemoveDeadBroker(context.Context, metadata.BrokerID) error {
	s.did += "remove"
	return nil
}

func (s *fakeDeadStore) ElectLeaders(context.Context, metadata.ElectionType,
	[]metadata.TopicPartition) ([]error, error) {
	s.did += "elect"
	return nil, nil
}

func TestDeadBrokers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		after               time.Duration
		unclean             string // of the topic that only the dead broker has; empty: there is none
		explicit, successor bool
		outage              error
		want                string
	}{
		"empty":             {after: 10 * time.Second, want: "remove"},
		"restarting":        {after: time.Second},
		"with node.id":      {after: time.Hour, explicit: true},
		"clean topic":       {after: time.Hour, unclean: "false"},
		"unclean topic":     {after: time.Hour, unclean: "true", want: "elect"},
		"may return":        {after: time.Minute, unclean: "true"},
		"address taken":     {after: time.Minute, unclean: "true", successor: true, want: "elect"},
		"Postgres was away": {after: time.Hour, unclean: "true", outage: errors.New("away")},
	} {
		im := &metadata.Image{Brokers: map[metadata.BrokerID]*metadata.Broker{
			1: {ID: 1, Host: "a", Port: 1, Fenced: true, AutoID: !c.explicit}, 2: {ID: 2, Host: "b", Port: 1}}}
		if c.successor {
			im.Brokers[2].Host = "a"
		}
		if only := []metadata.BrokerID{1}; c.unclean != "" {
			p := &metadata.Partition{Leader: metadata.NoBroker, Replicas: only, ISR: only, Dirs: []metadata.DirID{{}}}
			im.Topics = map[metadata.TopicID]*metadata.Topic{{}: {Name: "t", Partitions: []*metadata.Partition{p},
				Configs: map[string]string{"unclean.leader.election.enable": c.unclean}}}
		}

		cfg, _ := config.Examine(nil)
		store, now := &fakeDeadStore{outage: c.outage}, time.Unix(0, 0)
		d := NewJob(Config{Image: func() *metadata.Image { return im },
			Settings: func() *config.Broker { return cfg },
			Store:    store, Now: func() time.Time { return now }, Logger: slog.New(slog.DiscardHandler)})
		first := d.RunOnce(t.Context())
		store.outage, now = nil, now.Add(c.after)
		if err := d.RunOnce(t.Context()); err != nil || !errors.Is(first, c.outage) || store.did != c.want {
			t.Errorf("%s: did %q, want %q; %v, %v", name, store.did, c.want, first, err)
		}
	}
}
