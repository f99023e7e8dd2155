package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/internal/cluster/planner"
	"varve/internal/cluster/unwritable"
	"varve/internal/config"
	"varve/metadata"
)

func TestAdviceForAnOfflinePartitionNamesWhatWorks(t *testing.T) {
	t.Parallel()
	withoutBucket := func(s State) {
		s.Image.BrokerConfigs = map[metadata.BrokerID]map[string]string{
			unwritable.StoreID: unwritable.Set{}.WithBucket(2, 0, unwritable.NoBucket)}
	}
	canFence := func(can bool) func(State) {
		return func(s State) { s.Facts[2].Replication = &ReplicationFacts{CanFence: &can} }
	}
	for _, c := range []struct {
		inSync bool
		change func(State)
		ending string
	}{
		{false, func(s State) { s.Image.Brokers[2].Draining = true }, "elect orders -p 0 --unclean`"},
		{false, func(s State) { s.Image.Brokers[2].Fenced = true }, "would fail, because no broker is live: start one"},
		{false, withoutBucket, "would fail, because no broker can lead it: broker 2 cannot write to the bucket"},
		{true, withoutBucket, "but no broker can lead it: broker 2 cannot write to the bucket"},
		{true, func(s State) { s.Image.Brokers[2].InShutdown = true }, "broker 2 is still shutting down"},
		{true, func(s State) { s.Facts[2].Bucket.Error = "away" }, "once the bucket responds"},
		{true, func(s State) { s.Image.Brokers[1].InShutdown = true }, "within varve.takeover.after.ms"},
		{true, canFence(true), "takes it over by itself"},
		{true, canFence(false), "elect orders -p 0 --unclean`"},
	} {
		s := reported()
		p := s.Image.Topics[uuid.UUID{9}].Partitions[0]
		p.Replicas, p.ISR, p.Dirs = p.Replicas[:1], p.ISR[:1], p.Dirs[:1]
		p.Leader, p.BucketInSync = metadata.NoBroker, c.inSync
		for _, id := range []metadata.BrokerID{1, 3} {
			s.Image.Brokers[id].Fenced = true
			delete(s.Facts, id)
		}
		c.change(s)

		why := Evaluate(s).Findings[0].Why
		if !strings.HasSuffix(why[len(why)-1], c.ending) {
			t.Errorf("%q does not end with %q", why, c.ending)
		}
	}
}

func TestHealthSaysWhetherABrokerWithoutTheBucketKeepsItsPartitions(t *testing.T) {
	t.Parallel()
	for other, want := range map[unwritable.BucketAccess]string{
		unwritable.NoBucket:  "broker 1 cannot write to the bucket: its partitions stay",
		unwritable.HasBucket: "broker 1 cannot write to the bucket: brokers that can write take over",
	} {
		s := reported()
		s.Facts[1].Replication = &ReplicationFacts{ByDefault: true}
		s.Image.BrokerConfigs = map[metadata.BrokerID]map[string]string{
			unwritable.StoreID: unwritable.Set{}.WithBucket(1, 0, unwritable.NoBucket).WithBucket(2, 0, other)}
		if r := Evaluate(s); !strings.Contains(fmt.Sprint(r.Reasons), want) {
			t.Errorf("no %q in %q", want, r.Reasons)
		}
	}
}

func TestStatusSaysWhyLeadersStayOutsideTheirRack(t *testing.T) {
	t.Parallel()
	s := reported()
	s.Image.Topics[uuid.UUID{9}].Configs = map[string]string{config.LeaderRack: "a"}
	s.Planning = &Planning{Input: planner.Input{Mode: planner.Repair}}
	if checks := fmt.Sprint(Evaluate(s).Checks); !strings.Contains(checks, "only with varve.balance=full: orders") {
		t.Error(checks)
	}
}
