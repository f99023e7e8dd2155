package registry

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"varve/internal/admin/apply"
	"varve/internal/base/plan"
	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
)

// planMode plans to set the mode of scopes. Without force, entering IMPORT deletes their soft-deleted versions
// permanently, as in Confluent's registry.
func planMode(ctx context.Context, c *client.Client, scopes []string, mode catalog.Mode,
	force bool) (p plan.Plan, _ error) {
	for _, scope := range scopes {
		name := cmp.Or(scope, globalName)
		p.Change("sets the mode of %s to %s", name, mode)
		if mode != catalog.Import || force {
			continue
		}

		purged, err := planPurge(ctx, c, scope)
		if client.Status(err) == http.StatusForbidden { // whoever may not read a subject may still set its mode
			p.Remove("any soft-deleted versions of %s, which you may not list", name)
			continue
		}
		if err != nil {
			return p, fmt.Errorf("cannot tell what IMPORT would delete of %s (--force deletes nothing): %w", name, err)
		}
		for _, r := range purged.Removals {
			p.RemoveAsSideEffect("the soft-deleted %s", r.What)
		}
	}
	return p, nil
}

// planPurge returns the versions that entering IMPORT deletes.
func planPurge(ctx context.Context, c *client.Client, scope string) (p plan.Plan, _ error) {
	mode, err := c.Mode(ctx, scope, true)
	if err != nil && !client.IsAbsent(err) {
		return p, err
	}
	if mode == catalog.Import {
		return p, nil
	}

	subjects := []string{scope}
	if !catalog.IsSubject(scope) {
		prefix := scope
		if scope == catalog.GlobalScope {
			prefix = catalog.AllContexts
		}
		if subjects, err = c.Subjects(ctx, prefix, true); err != nil {
			return p, err
		}
	}

	for _, subject := range subjects {
		live, err := c.Versions(ctx, subject, false)
		if err != nil && !catalog.IsNotFound(err) {
			return p, err
		}
		if len(live) > 0 { // the registry refuses the mode
			return plan.Plan{}, nil
		}

		deleted, err := c.Versions(ctx, subject, true)
		if err != nil && !catalog.IsNotFound(err) {
			return p, err
		}
		p.Add(apply.PlanSchemaDeletion(subject, deleted, true))
	}
	return p, nil
}
