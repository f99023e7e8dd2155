package backup_test

import (
	"context"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestStartOffsetsCountAsOffsets in backups and drills, unless they are uninitialized or of deleted topics.
func TestStartOffsetsCountAsOffsets(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	r := newRig(t)
	offsets := func() []backup.GroupOffset {
		all, _, err := backup.OffsetsOf(t.Context(), r.bucket, "queue", time.Time{}, slog.New(slog.DiscardHandler))
		must(t, err)
		return all
	}
	must(t, r.writerOf(withoutShares{r.store}, true).Save(t.Context()))
	if got := offsets(); len(got) > 0 {
		t.Errorf("an old backup has %+v", got)
	}

	testpg.Exec(t, r.url, `INSERT INTO grp (group_id, shard, share) VALUES ('queue', 0, '{}');
		INSERT INTO share_partition SELECT 'queue', id, p, 0, 0, now(), NULL, NULL, 0, start, false, ''
		FROM topic, LATERAL (VALUES (topic_id, 0, 7), (topic_id, 1, -1), (gen_random_uuid(), 0, 9)) v (id, p, start)`)
	r.save(t)
	if got := offsets(); len(got) != 1 || got[0].Offset != 7 {
		t.Errorf("the backup has %+v", got)
	}
	if got, err := r.store.AllOffsets(t.Context()); err != nil || len(got) != 1 {
		t.Errorf("a drill compares %v, %v", got, err)
	}
}

// withoutShares is a database as a broker reads it that does not know share groups.
type withoutShares struct{ *postgres.Store }

func (w withoutShares) Dump(ctx context.Context, since time.Time,
	table func(string, []string, func(io.Writer) error) error) (metadata.Moment, error) {
	return w.Store.Dump(ctx, since, func(name string, columns []string, rows func(io.Writer) error) error {
		if strings.HasPrefix(name, "share_") {
			return nil
		}
		return table(name, columns, rows)
	})
}
