package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/config"
	"varve/internal/config/feature"
	"varve/metadata"
)

func TestReplicationOfTopicsWithOneReplica(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		state, detail, path string
		level               feature.Level
		facts               ReplicationFacts
	}{
		{OK, "in sync for 1 of 1 partition", "bucket", feature.Newest, ReplicationFacts{CanFence: new(true)}},
		{Warning, "ignores if-none-match: orders", "bucket", feature.Newest, ReplicationFacts{CanFence: new(false)}},
		{Unknown, "whether the store can fence", "bucket", feature.Newest, ReplicationFacts{}},
		{Warning, "level is below 5: orders", "bucket", feature.Takeover, ReplicationFacts{CanFence: new(true)}},
		{Warning, "which new topics get: orders", "direct", feature.Newest, ReplicationFacts{ByDefault: true}},
		{Warning, "fallback=none, which new topics get: orders", "bucket", feature.Newest,
			ReplicationFacts{ByDefault: true, NoFallback: true, CanFence: new(true)}},
		{"", "", "direct", feature.Newest, ReplicationFacts{}},
	} {
		s := reported()
		atLevel(s, c.level)
		s.Facts[1].Replication = &c.facts
		orders := s.Image.Topics[uuid.UUID{9}]
		orders.Configs = map[string]string{config.ReplicationPath: c.path}
		p := orders.Partitions[0]
		p.Replicas, p.ISR, p.Dirs, p.BucketInSync = p.Replicas[:1], p.ISR[:1], p.Dirs[:1], true

		var got Check
		checks := Evaluate(s).Checks
		if i := slices.IndexFunc(checks, func(c Check) bool { return c.Name == "replication" }); i >= 0 {
			got = checks[i]
		}
		if got.State != c.state || !strings.Contains(got.Detail, c.detail) {
			t.Errorf("got %q, want %s: %s", got, c.state, c.detail)
		}
	}
}

func TestAPartitionIsNotHealthyBeforeItIsRebuilt(t *testing.T) {
	t.Parallel()
	s := reported()
	p := s.Image.Topics[uuid.UUID{9}].Partitions[0]
	p.Replicas, p.ISR, p.Dirs = p.Replicas[:1], p.ISR[:1], p.Dirs[:1]
	p.LeaderEpoch, p.Recovery = 7, metadata.Recovering
	if r := Evaluate(s); r.Healthy || !strings.Contains(fmt.Sprint(r.Findings), "rebuilds the partition") {
		t.Errorf("healthy: %t, with %v", r.Healthy, r.Findings)
	}

	p.Leader, p.BucketInSync = metadata.NoBroker, true
	s.Image.Brokers[p.ISR[0]].Fenced = true
	if found := fmt.Sprint(Evaluate(s).Findings); !strings.Contains(found, "takes it over by itself") {
		t.Errorf("the advice is %s", found)
	}
}

func atLevel(s State, level feature.Level) {
	s.Image.BrokerConfigs = map[metadata.BrokerID]map[string]string{-2: {feature.Name: fmt.Sprint(int(level))}}
	for _, b := range s.Image.Brokers {
		b.MaxFeatureLevel = feature.Newest
	}
}
