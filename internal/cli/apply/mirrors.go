package apply

import (
	"context"
	"encoding/json"
	"fmt"

	"varve/internal/admin"
	"varve/internal/admin/mirrorops"
	"varve/internal/cli/connect"
	"varve/internal/client/clusterfile"
	"varve/internal/httpapi"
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
	changes := map[string]mirrorChange{}
	for _, m := range all {
		c := mirrorChange{Mirror: m, options: true}
		step := clusterfile.Step{Action: clusterfile.Create, Kind: clusterfile.OfMirror, Name: m.Name, Line: m.Line,
			Details: []string{}}
		paused := false
		for _, s := range statuses {
			if s.Name == m.Name && s.State != "deleted" {
				step.Action, c.options, paused = clusterfile.Change, !s.Options.Equal(m.Options), s.State == "paused"
			}
		}
		if c.pause = m.Paused != nil && *m.Paused != paused; c.pause {
			step.Details = append(step.Details, fmt.Sprint("paused: ", *m.Paused))
		}
		if m.Delete && step.Action == clusterfile.Change {
			step.Action = clusterfile.Delete
		} else if m.Delete || !c.options && !c.pause {
			continue
		} else if c.options {
			text, _ := json.Marshal(m.Options) // its types cannot fail
			step.Details = append(step.Details, string(text))
		}
		steps, changes[m.Name] = append(steps, step), c
	}
	a.cluster.ChangeMirror = func(ctx context.Context, name string, dry bool) error {
		return changes[name].take(ctx, api, dry)
	}
	return steps, err
}

type mirrorChange struct {
	clusterfile.Mirror
	options, pause bool // what differs
}

func (c mirrorChange) take(ctx context.Context, api connect.Admin, dry bool) (err error) {
	if c.Delete {
		_, err = connect.Do(ctx, api, httpapi.DeleteMirror, mirrorops.Request{Name: c.Name, DryRun: dry})
	} else if c.options {
		_, err = connect.Do(ctx, api, httpapi.CreateMirror,
			mirrorops.CreateRequest{Name: c.Name, Options: c.Options, Update: true, DryRun: dry})
	}
	if err != nil || dry || !c.pause {
		return err
	}
	op := httpapi.ResumeMirror
	if *c.Paused {
		op = httpapi.PauseMirror
	}
	_, err = connect.Do(ctx, api, op, mirrorops.Request{Name: c.Name})
	return err
}
