package tiermove

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"varve/internal/base/plan"
	"varve/internal/base/progress"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/cost"
	"varve/internal/bucket/location"
	"varve/internal/bucket/objstore"
	"varve/internal/config/feature"
	"varve/internal/inventory"
	"varve/metadata"
)

// A Total counts the objects of one kind.
type Total struct {
	Objects int64 `json:"objects"`
	Bytes   int64 `json:"bytes"`
}

// A Plan says what a move copies.
type Plan struct {
	Kinds   map[inventory.Name]Total `json:"kinds"`
	Foreign Total                    `json:"foreign"`    // not Varve's, and not copied
	Left    int64                    `json:"bytes_left"` // after earlier runs
	Price   cost.MovePrice           `json:"price"`      // of the whole move
}

// Plan lists the old store, and refuses a target that Run would. prices override varve.tier.prices.
func (m *Move) Plan(ctx context.Context, prices string) (p Plan, _ error) {
	im, err := m.Store.Snapshot(ctx)
	if err == nil {
		err = im.CheckLevel(feature.BucketMoves)
	}
	if err != nil {
		return p, err
	}
	configured, _ := m.Settings.WithDynamic(im.BrokerConfigs[metadata.NoBroker], nil).Value("varve.tier.prices")
	table, err := cost.DefaultPrices().With(configured + "," + prices)
	p.Kinds = map[inventory.Name]Total{}
	if err != nil || m.record.Phase == location.Switched {
		return p, err
	}
	if m.arrived {
		return p, m.checkArrived(ctx)
	}
	if err := m.checkOld(ctx); err != nil {
		return p, err
	}
	if err := m.checkTarget(ctx); err != nil {
		return p, err
	}

	var all Total
	step := progress.Begin(ctx, "listing the bucket", 0)
	defer step.End()
	err = m.from.List(ctx, "", "", func(o objstore.ObjectInfo) bool {
		add := func(t Total) Total { return Total{t.Objects + 1, t.Bytes + o.Size} }
		if kind := inventory.OfKey(o.Key); isMoved(kind) {
			p.Kinds[kind], all = add(p.Kinds[kind]), add(all)
			if m.record.Phase != location.Copying || o.Key > m.record.Copied {
				p.Left += o.Size
			}
		} else if kind == "" && o.Key != "" {
			p.Foreign = add(p.Foreign)
		}
		step.Add(1)
		return true
	})
	if err != nil {
		return p, err
	}
	cohorts, err := m.Store.SegmentCohorts(ctx)
	p.Price = table.OfMove(all.Objects, all.Bytes, slices.Concat(slices.Collect(maps.Values(cohorts))...))
	return p, err
}

// PlanCancel returns the consequences of Cancel, or why it is refused.
func (m *Move) PlanCancel(ctx context.Context) (p plan.Plan, _ error) {
	if m.record.Phase == location.Settled {
		return p, errNoMove
	}
	if err := m.checkOld(ctx); err != nil {
		return p, err
	}
	p.Change("ends the move: the cluster stays in %s, which has all records", describe(ctx, m.old))
	p.Change("leaves what was copied in %s", describe(ctx, m.Target))
	return p, nil
}

// PlanAdopt returns the consequences of Adopt, or why it is refused. It lists the target until an object is missing.
func (m *Move) PlanAdopt(ctx context.Context) (p plan.Plan, _ error) {
	if err := m.checkStopped(ctx); err != nil {
		return p, err
	}
	_, err := m.markOf(ctx, m.to)
	if errors.Is(err, objstore.ErrNotFound) {
		err = fmt.Errorf("%s is no copy of the cluster's bucket: it lacks the object %s", describe(ctx, m.Target),
			objstore.OwnerKey)
	}
	if err != nil {
		return p, err
	}

	missing, err := buckets.FindMissing(ctx, m.Store, m.to, m.owner.Cluster)
	if err != nil {
		return p, err
	}
	p.Change("makes %s the cluster's bucket", describe(ctx, m.Target))
	if missing != "" {
		p.Remove("the records that neither this copy nor a broker's disk has: it lacks %s, and perhaps more", missing)
	}
	return p, nil
}
