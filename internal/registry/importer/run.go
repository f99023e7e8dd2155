package importer

import (
	"context"
	"fmt"

	"varve/internal/registry/catalog"
	"varve/internal/registry/client"
)

// A step is one write. If only its scope is set, it removes the mode.
type step struct {
	scope      string
	register   *catalog.Entry
	softDelete int32 // a version
	displace   int32 // a version, which is deleted permanently
	reserve    int32 // the ids up to this one
	config     *catalog.Config
	mode       catalog.Mode
}

// Run writes to the target, and stops at the first error. A new plan goes on from there.
func (p *Plan) Run(ctx context.Context, target *client.Client, progress Progress) error {
	for i, s := range p.steps {
		if err := s.run(ctx, target); err != nil {
			return fmt.Errorf("%s: %w", describe(s.scope), err)
		}
		progress(i+1, len(p.steps))
	}
	return nil
}

func (s step) run(ctx context.Context, target *client.Client) error {
	switch e := s.register; {
	case e != nil:
		request := catalog.Request{Content: e.Content, ID: e.ID, Version: e.Version, GUID: e.GUID, AllowOpaque: true}
		got, err := target.Register(ctx, s.scope, request)
		if err == nil && got.ID != e.ID {
			return fmt.Errorf("version %d got the id %d instead of %d", e.Version, got.ID, e.ID)
		}
		return err
	case s.reserve != 0:
		return target.ReserveIDs(ctx, catalog.SchemaKey{Context: catalog.ContextOf(s.scope), ID: s.reserve})
	case s.softDelete != 0:
		return target.Delete(ctx, s.scope, s.softDelete, false)
	case s.displace != 0:
		return target.Delete(ctx, s.scope, s.displace, true)
	case s.config != nil:
		return target.SetConfig(ctx, s.scope, *s.config)
	}
	return target.SetMode(ctx, s.scope, s.mode, true)
}
