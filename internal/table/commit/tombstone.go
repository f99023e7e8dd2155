package commit

import (
	"context"
	"fmt"
	"io"
	"strings"

	"varve/internal/inventory/tombstone"
	"varve/internal/table"
	"varve/tiering"
)

func tombstonePrefix(t *table.Table) string {
	return fmt.Sprintf("%s%s/table_%s_", tombstone.Prefix, t.Topic, t.ID)
}

// PutTombstone tells restores that t gives up all its files and columns. A backup and a copy of the bucket may keep
// them, and later erasures cannot know of that.
func (c *Committer) PutTombstone(ctx context.Context, t *table.Table) error {
	body := strings.NewReader("erased\n")
	return c.put(ctx, fmt.Sprintf("%s%d_%d", tombstonePrefix(t), t.Schema.ID, t.Schema.LastFieldID),
		io.NewSectionReader(body, 0, body.Size()))
}

// ApplyTombstones gives a restored table the base columns if a tombstone covers its schema. The caller must then
// discard all its objects.
func ApplyTombstones(ctx context.Context, b tiering.Bucket, t *table.Table) (covered bool, err error) {
	prefix := tombstonePrefix(t)
	err = b.List(ctx, prefix, "", func(o tiering.ObjectInfo) bool {
		base := table.BaseSchema()
		if _, err := fmt.Sscanf(o.Key, prefix+"%d_%d", &base.ID, &base.LastFieldID); err == nil &&
			base.ID >= t.Schema.ID {
			base.ID, base.LastFieldID = base.ID+1, max(base.LastFieldID, t.Schema.LastFieldID)
			t.Schema, covered = base, true
		}
		return true
	})
	return covered, err
}
