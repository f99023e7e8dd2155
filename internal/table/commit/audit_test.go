package commit

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"varve/internal/table"
	"varve/tiering"
)

// auditor returns a new Committer, as after a restart or an election.
func (r *rig) auditor(b budget) *Committer {
	c := New(r.c.cfg)
	c.auditBudget = b
	return c
}

func (r *rig) cursor(job string) string {
	key, err := r.store.AuditCursor(r.ctx, job)
	r.ok(err)
	return key
}

func TestOrphanAuditResumes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for i := range 6 {
		r.Bucket.Store(fmt.Sprint(r.table().Prefix(), "data/", i), []byte("x"))
	}
	for _, want := range []int{2, 4, 6, 6} {
		r.ok(r.auditor(budget{2, 100}).adoptOrphans(r.ctx))
		equal(t, len(r.files(false, table.Doomed)), want)
	}
	equal(t, r.cursor("table-orphans"), "")
}

func TestCheckResumes(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for end := range int64(5) {
		r.append(end + 1)
	}
	r.ok(r.Bucket.Delete(r.ctx, []string{r.files(true, table.Live)[4].Key}))
	down := r.committer(func(string, string, func() error) error { return tiering.ErrUnavailable })
	for _, stale := range []bool{false, false, true} {
		if !stale { // an outage skips nothing
			down.auditBudget = budget{2, 100}
			is(t, down.checkAll(r.ctx), tiering.ErrUnavailable)
		}
		r.ok(r.auditor(budget{2, 100}).checkAll(r.ctx))
		equal(t, r.table().Stale, stale)
	}
}

func TestCheckReadsAllManifestsWithinItsBudget(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.append(1)
	r.Create(t, "other", 1)
	r.loadImage()
	r.run()
	var read []string
	c := r.committer(func(_, key string, do func() error) error {
		read = append(read, key)
		return do()
	})
	c.auditBudget = budget{100, 3}
	for more := true; more; more = r.cursor("table-check") != "" {
		before := len(read)
		r.ok(c.checkAll(r.ctx))
		if len(read) > before+2 || len(read) > 20 {
			t.Fatalf("%d reads before this run, and now:\n%s", before, strings.Join(read, "\n"))
		}
	}
	for _, f := range r.files(false, table.Live) {
		equal(t, slices.Contains(read, f.Key), table.IsMetadata(f.Key))
	}
}
