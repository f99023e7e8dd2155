package admin

import (
	"context"
	"fmt"
	"io"
	"time"

	"varve/internal/admin/erase"
	"varve/internal/base/textfmt"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// DeletedTopics lists the deleted topics that can be restored. It is for the console, which leaves
// out those that its user may not describe.
func (s *Service) DeletedTopics(ctx context.Context) ([]postgres.KeptTopic, error) {
	return s.Store.KeptTopics(ctx)
}

// listErasures prints the newest erasures of a topic, if it has any, and adds them to report. If
// no topic has the name, it takes the one that was deleted last.
func listErasures(ctx context.Context, out io.Writer, store *postgres.Store, name string,
	report *TierReport) error {
	im, err := store.Snapshot(ctx)
	if err != nil {
		return err
	}
	topic := im.ByName[name]
	if topic == nil {
		deleted, err := erase.DeletedTopics(ctx, store, name)
		if err != nil || len(deleted) == 0 {
			return err
		}
		topic = &metadata.Topic{ID: deleted[0].ID}
	}
	erasures, err := store.Erasures(ctx, topic.ID, shownRemovals)
	if err != nil || len(erasures) == 0 {
		return err
	}

	t := &textfmt.Table{Header: []string{"ERASURE ASKED FOR", "BY", "KEYS", "ENDED", "RECEIPT"}}
	for _, e := range erasures {
		ended := "not yet"
		if e.DoneAt != nil {
			ended = e.DoneAt.UTC().Format(time.RFC3339)
		}
		t.Add(e.AskedAt.UTC().Format(time.RFC3339), e.AskedBy, e.Keys, ended, e.ID)
		report.Erasures = append(report.Erasures, shownErasure{e.AskedAt, e.AskedBy, e.DoneAt, fmt.Sprint(e.ID)})
	}
	fmt.Fprintln(out)
	return t.Print(out, false)
}
