package commit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"varve/internal/table"
	"varve/tiering"
)

// A budget is what an audit may still do in one run. It stops when either is used up. The requests that confirm a loss
// or adopt orphans are not counted.
type budget struct{ objects, requests int }

func (b *budget) isSpent() bool { return b.objects <= 0 || b.requests <= 0 }

// audit calls run with the key at which the job has stopped, on whichever broker, and stores the one that it returns.
// The empty key begins the next pass.
func (c *Committer) audit(ctx context.Context, job string, run func(after string, b *budget) (string, error)) error {
	after, err := c.cfg.Store.AuditCursor(ctx, job)
	if err != nil {
		return err
	}
	next, err := run(after, new(c.auditBudget))
	if next == after {
		return err
	}
	return cmp.Or(err, c.cfg.Store.SaveAuditCursor(ctx, job, next))
}

// adoptOrphans dooms the objects that Postgres has forgotten, whole tables among them.
func (c *Committer) adoptOrphans(ctx context.Context) error {
	return c.audit(ctx, "table-orphans", func(after string, b *budget) (next string, _ error) {
		err := c.adopt(ctx, table.Prefix, after, c.cfg.Grace, func(o tiering.ObjectInfo) (known, more bool) {
			if b.objects--; b.isSpent() {
				next = o.Key
			}
			return false, next == ""
		})
		if err != nil {
			return after, err
		}
		return next, nil
	})
}

// checkAll checks one table after the other, beside their commits.
func (c *Committer) checkAll(ctx context.Context) error {
	return c.audit(ctx, "table-check", func(after string, b *budget) (string, error) {
		tables, failed := c.cfg.Store.List(ctx)
		if failed != nil {
			return after, failed
		}
		slices.SortFunc(tables, func(a, b table.Table) int { return strings.Compare(a.Prefix(), b.Prefix()) })
		for _, listed := range tables {
			if after = max(after, listed.Prefix()); !strings.HasPrefix(after, listed.Prefix()) {
				continue
			} else if b.isSpent() {
				return after, failed
			}
			var next string
			t, err := c.cfg.Store.Get(ctx, listed)
			if err == nil && t.Readable() { // else its committer checks it
				next, err = c.checkAfter(ctx, &t, after, b)
				err = c.repairAfter(ctx, &t, err)
			}
			if err != nil && !table.IsRefusal(err) {
				failed = cmp.Or(failed, fmt.Errorf("%s: %w", c.topicName(listed.Topic), err))
			}
			// Other errors may last, and must not keep the audit from the remaining objects.
			if errors.Is(err, tiering.ErrUnavailable) {
				return after, failed
			} else if next != "" {
				return next, failed
			}
		}
		return "", failed
	})
}
