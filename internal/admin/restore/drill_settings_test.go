package restore

import (
	"reflect"
	"testing"

	"varve/metadata"
)

// TestADrillKeepsInternalStateApart: what is stored under one negative broker id hides no other, also under an id
// that the drill does not know.
func TestADrillKeepsInternalStateApart(t *testing.T) {
	t.Parallel()
	imageWith := func(value string) *metadata.Image {
		return &metadata.Image{BrokerConfigs: map[metadata.BrokerID]map[string]string{
			-2:  {"varve.version": value, "varve.balance": "full"},
			-3:  {"User:alice": value},
			-4:  {"100" + value: "draining"},
			-5:  {"1001": value},
			-6:  {"east": value},
			-7:  {"1001": value},
			-99: {"new": value},
		}}
	}

	if got := compareImages(imageWith("4"), imageWith("4")); len(got) > 0 {
		t.Errorf("equal images differ in %v", got)
	}

	want := []difference{
		{"broker settings", "-99", wouldBeDifferent, []string{"new"}},
		{"broker settings", "draining brokers", wouldBeDifferent, []string{"1004", "1005"}},
		{"broker settings", "feature level", wouldBeDifferent, []string{"varve.version"}},
		{"broker settings", "locked users", wouldBeDifferent, []string{"User:alice"}},
		{"broker settings", "mirrors", wouldBeDifferent, []string{"east"}},
	}
	if got := compareImages(imageWith("5"), imageWith("4")); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
