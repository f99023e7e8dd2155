package planner

import (
	"fmt"
	"strings"
	"testing"

	"varve/internal/cluster/unwritable"
	"varve/internal/config"
	"varve/metadata"
)

func TestSingleReplicasMoveToTheirRackAndStay(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, "a", "b")
	w.AddTopic(on{1}, on{2}, on{3}, on{4}, on{2}, on{4}).Configs[config.LeaderRack] = "a"
	w.settle()
	w.wantReplicas(3, 0, 3, 0)

	w.Drain(1)
	if moves := w.settle(); len(moves) != 3 {
		t.Errorf("the drain takes a detour: %s", dump(moves))
	}
	w.wantReplicas(0, 0, 6, 0)
}

func TestARackThatCannotBeUsedIsReported(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2, "a", "b")
	topic := w.AddTopic(on{1})
	topic.Configs[config.LeaderRack] = "c"
	w.wantBlocked("no broker has that broker.rack")

	topic.Configs[config.LeaderRack] = "b"
	w.Image.BrokerConfigs = map[metadata.BrokerID]map[string]string{
		unwritable.StoreID: unwritable.Set{}.WithBucket(2, 0, unwritable.NoBucket)}
	w.wantBlocked("without the bucket")

	w.Image.BrokerConfigs = nil
	w.settle()
	w.wantReplicas(0, 1)
}

func TestNewPartitionsBeginInTheirRack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 4, "a", "b")
	configs := map[string]string{config.LeaderRack: "b"}
	placer := metadata.NewPlacer(w.Image)
	assignment, err := placer.Extend(&metadata.Topic{Configs: configs}).Place(0, 4, 1, 0)
	if err != nil {
		t.Fatal(err)
	}

	evened := EvenOut(w.Image, []metadata.NewTopic{{Assignment: assignment, Configs: configs}})[0]
	if got := fmt.Sprint(evened); strings.ContainsAny(got, "13") {
		t.Errorf("placed on %s", got)
	}
	if next, err := placer.Place(0, 1, 1, 0); err != nil || next[0][0] != 1 {
		t.Errorf("the next topic is on %v, %v", next, err)
	}
}
