package topic

import (
	"context"
	"testing"

	"varve/internal/client/kafkaops"
)

// TestReadingEndsEarly: Ctrl-C is an error to a command that would have ended by itself.
func TestReadingEndsEarly(t *testing.T) {
	endless := kafkaops.OffsetRange{To: kafkaops.Bound{Anchor: kafkaops.Nowhere}}
	toEnd := kafkaops.OffsetRange{To: kafkaops.Bound{Anchor: kafkaops.AtEnd}}
	t.Parallel()
	ended, end := context.WithCancel(t.Context())
	end()
	parts := map[kafkaops.PartitionName]*kafkaops.PartitionRange{{Topic: "orders"}: {}}
	for _, c := range []struct {
		reading Consumer
		isWhole bool
	}{
		{Consumer{ConsumeOptions: &ConsumeOptions{Wanted: endless}, parts: parts}, true},
		{Consumer{ConsumeOptions: &ConsumeOptions{Wanted: toEnd}, parts: parts}, false},
		{Consumer{ConsumeOptions: &ConsumeOptions{Wanted: endless, Num: 2}, left: 1}, false},
		{Consumer{ConsumeOptions: &ConsumeOptions{Wanted: endless, Num: 2}}, true},
	} {
		if err := c.reading.Run(ended); (err == nil) != c.isWhole {
			t.Errorf("%+v, %+v: %v", c.reading, c.reading.ConsumeOptions, err)
		}
	}
}
