package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"varve/internal/admin/apply"
	"varve/internal/base/plan"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
)

var errNoVersion = errors.New("it has no such version")

// A deletion is one run of varve registry schema delete or subject delete.
type deletion struct {
	review    output.Review
	version   *versionFlag
	permanent bool
}

// withDeletion has cmd delete a version of each subject, or all if version stays 0.
func withDeletion(cmd *cobra.Command, version *versionFlag) *cobra.Command {
	d := &deletion{version: version}
	d.review.AddFlags(cmd)
	cmd.Flags().BoolVar(&d.permanent, "permanent", false, "delete permanently: clients can no longer look the ids up")
	return withRegistry(cmd, d.run)
}

func (d *deletion) run(ctx context.Context, r *run, subjects []string) error {
	var p plan.Plan
	versions := map[string]int32{} // with latest as a number, so that a version registered meanwhile stays
	for _, subject := range subjects {
		versions[subject] = d.version.number
		found, err := d.findVersions(ctx, r.registry, subject)
		switch {
		case err != nil && d.review.DryRun:
			return fmt.Errorf("subject %s: %w", subject, err)
		case catalog.IsNotFound(err), errors.Is(err, errNoVersion): // its deletion reports that, and the others go on
		case err != nil: // whoever may not read a subject may still delete it
			p.Remove("schemas of subject %s that cannot be listed (%v)", subject, err)
		default:
			p.Add(apply.PlanSchemaDeletion(subject, found, d.permanent))
			if d.version.number == catalog.Latest {
				versions[subject] = found[0]
			}
		}
	}
	if ok, err := d.review.Approve(r.cmd, r, r.Format, p); !ok {
		return err
	}

	remove := func(ctx context.Context, subject string) error {
		return r.registry.Delete(ctx, subject, versions[subject], d.permanent)
	}
	return r.PrintOutcomes(r.cmd, "SUBJECT", connect.TryEach(ctx, subjects, remove))
}

// findVersions returns the versions of a subject that would be deleted.
func (d *deletion) findVersions(ctx context.Context, registry *client.Client, subject string) ([]int32, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
	defer cancel()

	wanted := d.version.number
	all, err := registry.Versions(ctx, subject, d.permanent && wanted != catalog.Latest)
	switch {
	case err != nil || wanted == 0:
		return all, err
	case wanted == catalog.Latest && len(all) > 0:
		return []int32{slices.Max(all)}, nil
	case slices.Contains(all, wanted):
		return []int32{wanted}, nil
	}
	return nil, errNoVersion
}
