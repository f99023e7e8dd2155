package backup_test

import (
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"varve/internal/store/postgres"
	"varve/metadata"
)

// busy is a database in which something happens when a checkpoint has read its first table.
type busy struct {
	*postgres.Store
	meanwhile func()
}

func (b busy) Dump(ctx context.Context, since time.Time,
	table func(string, []string, func(io.Writer) error) error) (metadata.Moment, error) {
	return b.Store.Dump(ctx, since, func(name string, columns []string, rows func(io.Writer) error) error {
		defer b.meanwhile()
		return table(name, columns, rows)
	})
}

// TestACheckpointIsOfOneMoment: a topic is made and a segment uploaded while the tables are read.
// The checkpoint has neither.
func TestACheckpointIsOfOneMoment(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.writer = r.writerOf(busy{r.store, sync.OnceFunc(func() {
		r.upload(t, 0, 1)
		late := []metadata.NewTopic{{Name: "late", Assignment: [][]metadata.BrokerID{{1}}}}
		if made, err := r.store.CreateTopics(t.Context(), late, false); err != nil || made[0].Err != nil {
			t.Error(err, made)
		}
	})}, true)
	r.save(t)

	restored, err := r.restore(t)
	must(t, err)
	if live, err := restored.LiveSegments(t.Context(), r.topic, 0, 10); err != nil || len(live) > 0 {
		t.Errorf("the checkpoint has the segments %+v, %v", live, err)
	}
	if im, err := restored.Snapshot(t.Context()); err != nil || len(im.ByName) != 1 {
		t.Errorf("the checkpoint has %+v, %v", im, err)
	}
}
