package health

import (
	"testing"

	"varve/internal/config/feature"
	"varve/metadata"
)

func TestQueuesCheck(t *testing.T) {
	t.Parallel()
	for facts, want := range map[*QueueFacts]string{
		nil:                                  Unknown,
		{}:                                   Off,
		{Partitions: 1}:                      OK,
		{Partitions: 1, AgeUnknown: 1}:       Unknown,
		{Partitions: 1, Lost: 1}:             OK,
		{Partitions: 1, Lost: 1, Losing: 1}:  Warning,
		{Partitions: 1, Old: 1}:              Warning,
		{Partitions: 1, StuckDeadLetters: 1}: Warning,
	} {
		s := reported()
		s.Image.BrokerConfigs = map[metadata.BrokerID]map[string]string{-2: {feature.Name: "3"}}
		s.Facts[1].Queues, s.Facts[2].Queues, s.Facts[3].Queues = &QueueFacts{}, facts, &QueueFacts{}
		if r := Evaluate(s); checkNamed(r, "queues").State != want || !r.Healthy {
			t.Errorf("%+v: %s, healthy %t", facts, checkNamed(r, "queues"), r.Healthy)
		}
	}
}
