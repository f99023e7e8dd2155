package replica

import (
	"context"

	"varve/internal/base/batcher"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// writers tell Postgres what many partitions have to say at once: those of a new topic, or of a takeover. Each
// result is the error of one partition.
type writers struct {
	dirs      *batcher.Queue[metadata.DirAssignment, error]
	recovered *batcher.Queue[rebuilt.Log, error]
}

func newWriters(m *Manager) writers {
	assignDirs := func(ctx context.Context, assignments []metadata.DirAssignment) ([]error, error) {
		return m.store.AssignDirs(ctx, m.cfg.Self, m.shownEpoch(), assignments)
	}
	setRecovered := func(ctx context.Context, logs []rebuilt.Log) ([]error, error) {
		return m.store.SetAllRecovered(ctx, m.cfg.Self, logs)
	}
	return writers{dirs: batcher.NewQueue(m.ctx, assignDirs), recovered: batcher.NewQueue(m.ctx, setRecovered)}
}

// write returns when Postgres has what request says, or has refused it.
func write[Request any](ctx context.Context, q *batcher.Queue[Request, error], request Request) error {
	refusal, err := q.Do(ctx, request)
	if err != nil {
		return err
	}
	return refusal
}
