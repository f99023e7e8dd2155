package apply

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"varve/internal/admin"
	"varve/internal/admin/mirrorops"
	"varve/internal/base/plan"
	"varve/internal/cli/connect"
	"varve/internal/client/clusterfile"
	"varve/internal/httpapi"
	"varve/internal/mirror"
)

// planMirrors returns the steps for mirrors, and lets a.cluster take them.
func (a *applyOptions) planMirrors(ctx context.Context, all []clusterfile.Mirror) (steps []clusterfile.Step, _ error) {
	if all == nil {
		return nil, nil
	}
	cluster, err := a.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	api, err := cluster.AdminAPI(ctx)
	if err != nil {
		return nil, err
	}
	statuses, err := connect.Do(ctx, api, httpapi.Mirrors, admin.MirrorsRequest{})
	if err != nil {
		return nil, err
	}

	changes := map[string]mirrorChange{}
	for _, m := range all {
		c := newMirrorChange(m, statuses)
		if step, differs := c.step(); differs {
			steps = append(steps, step)
			changes[m.Name] = c
		}
	}

	a.cluster.PlanMirror = func(ctx context.Context, name string) (plan.Plan, error) {
		return changes[name].plan(ctx, api)
	}
	a.cluster.ChangeMirror = func(ctx context.Context, name string) error {
		return changes[name].take(ctx, api, a.review.AllowLoss)
	}
	return steps, nil
}

// A mirrorChange is how the entry of a file differs from the cluster.
type mirrorChange struct {
	clusterfile.Mirror
	exists         bool
	options, pause bool // what differs
}

func newMirrorChange(m clusterfile.Mirror, statuses []mirror.Status) mirrorChange {
	c := mirrorChange{Mirror: m, options: true}
	paused := false
	for _, s := range statuses {
		if s.Name == m.Name && s.State != "deleted" {
			c.exists = true
			c.options = !s.Options.Equal(m.Options)
			paused = s.State == "paused"
		}
	}
	c.pause = m.Paused != nil && *m.Paused != paused
	return c
}

func (c mirrorChange) step() (_ clusterfile.Step, differs bool) {
	step := clusterfile.Step{Action: clusterfile.Create, Kind: clusterfile.OfMirror, Name: c.Name, Line: c.Line}
	if c.Delete {
		step.Action = clusterfile.Delete
		step.Details = []string{"nothing more is copied"}
		return step, c.exists
	}

	if c.exists {
		step.Action = clusterfile.Change
	}
	if c.pause {
		step.Details = append(step.Details, fmt.Sprint("paused: ", *c.Paused))
	}
	if c.options {
		text, _ := json.Marshal(c.Options) // its types cannot fail
		step.Details = append(step.Details, string(text))
	}
	return step, c.pause || c.options
}

// plan allows side effects, so that they join those of the other steps.
func (c mirrorChange) plan(ctx context.Context, api connect.Admin) (plan.Plan, error) {
	planned, err := c.send(ctx, api, true, true)
	return planned.Plan, err
}

func (c mirrorChange) take(ctx context.Context, api connect.Admin, allowLoss bool) error {
	if _, err := c.send(ctx, api, false, allowLoss); err != nil || !c.pause {
		return err
	}

	op := httpapi.ResumeMirror
	if *c.Paused {
		op = httpapi.PauseMirror
	}
	_, err := connect.Do(ctx, api, op, mirrorops.Request{Name: c.Name})
	return err
}

// send deletes the mirror, or gives it its options.
func (c mirrorChange) send(ctx context.Context, api connect.Admin, dryRun, allowLoss bool) (mirrorops.Change, error) {
	change, err := c.request(ctx, api, dryRun, allowLoss)

	// Brokers of release 0.4.0 make no plans, and need no consent.
	if err != nil && strings.Contains(err.Error(), `unknown field "allow_loss"`) {
		return c.request(ctx, api, dryRun, false)
	}
	return change, err
}

func (c mirrorChange) request(ctx context.Context, api connect.Admin, dryRun, allowLoss bool) (mirrorops.Change,
	error) {
	switch {
	case c.Delete:
		return connect.Do(ctx, api, httpapi.DeleteMirror,
			mirrorops.Request{Name: c.Name, DryRun: dryRun, AllowLoss: allowLoss})
	case c.options:
		return connect.Do(ctx, api, httpapi.CreateMirror, mirrorops.CreateRequest{Name: c.Name, Options: c.Options,
			Update: true, DryRun: dryRun, AllowLoss: allowLoss})
	}
	return mirrorops.Change{}, nil
}
