package verify

import (
	"context"
	"fmt"

	"varve/internal/bucket/buckets"
	"varve/internal/inventory"
	"varve/internal/registry/changelog"
)

// schemas verifies the objects of the schema registry, and repairs them from Postgres.
func (v *Verification) schemas(ctx context.Context, _ []Subject) (inventory.Report, error) {
	if len(v.Topics) > 0 {
		return ofNoTopic, nil
	}
	unread := 0
	sample := func() bool {
		chosen := v.Sample.next()
		if !chosen {
			unread++
		}
		return chosen
	}
	report := func(done, total int, problems []changelog.Problem) error {
		for _, p := range problems {
			found := Result{Schema: true, Object: p.Key, Problem: p.Key + " is damaged",
				Repair: "repaired from Postgres"}
			if p.Missing {
				found.Problem = p.Key + " is missing"
			}
			if p.RepairErr != nil {
				found.Repair = fmt.Sprintf("not repaired: %v", buckets.Explain(p.RepairErr))
			}
			if err := v.Note(found); err != nil {
				return err
			}
		}
		_, err := fmt.Fprintf(v.Out, "checked %d of %d objects of the schema registry\n", done, total)
		return err
	}
	err := changelog.Verify(ctx, v.Store.Registry(), pacedBucket{v.bucket, v.limit}, sample, report)
	return inventory.Checked(leftOut("the content of %s outside the sample", unread, "object")), err
}
