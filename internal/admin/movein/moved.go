package movein

import (
	"context"
	"fmt"

	"varve/metadata"
)

// checkLeft returns an error if Kafka has got records for t since an earlier run has made the topic
// here of it. A forgotten producer writes those, and no run would ever copy them.
//
// It compares with the end of the topic's segments in the bucket. So it sees less once producers of
// Varve have filled further segments.
func (m *Move) checkLeft(ctx context.Context, t *topic, here *metadata.Topic) error {
	t.id = here.ID
	if err := m.source.updateBounds(ctx, []*topic{t}); err != nil {
		return err
	}
	if err := m.updateLast(ctx, t, t.partitions); err != nil {
		return err
	}

	for _, p := range t.partitions {
		known := int64(0)
		if int(p.number) < len(here.Partitions) {
			known = here.Partitions[p.number].LogStartOffset
		}
		if p.last != nil {
			known = max(known, p.last.EndOffset)
		}

		if p.end > max(known, p.start) {
			return fmt.Errorf("topic %s has moved, but Kafka has got records since, up to offset %d of partition %d: "+
				"stop their producer, and leave the topic out with --exclude. Only if nothing was written to it in "+
				"Varve, you may delete it there, and give its name as an argument to copy it again",
				t.name, p.end-1, p.number)
		}
	}
	return nil
}
