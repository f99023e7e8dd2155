package movein

import (
	"cmp"
	"context"
	"fmt"

	"varve/metadata"
)

// checkLeft returns an error if Kafka has got records for t since an earlier run has made the topic
// here of it. A forgotten producer writes those, and no run would ever copy them.
func (m *Move) checkLeft(ctx context.Context, t *topic, here *metadata.Topic) error {
	t.id = here.ID
	stored, err := m.Store.Checkpoints(ctx, []metadata.TopicID{t.id})
	if err := cmp.Or(err, m.updateBounds(ctx, []*topic{t}), m.updateLast(ctx, t, t.partitions)); err != nil {
		return err
	}
	ends := stored.Ends(here)
	if len(stored) == 0 {
		m.say("warning: topic %s was moved by an earlier version, which did not store where it ended. Late writes to "+
			"Kafka show only if they outnumber those to Varve", t.name)
		for i, p := range t.partitions {
			if ends[p.Number] = p.copied(); i < len(here.Partitions) {
				ends[p.Number] = max(p.copied(), here.Partitions[i].LogStartOffset)
			}
		}
	}
	if err := t.from.LateWrites(m.source.Address(""), here.Name, ends); err != nil {
		return fmt.Errorf("%w. If Kafka needs TLS or a login, give --from-config FILE in place of --from-brokers. "+
			"Then leave the topic out with --exclude", err)
	}
	return nil
}
