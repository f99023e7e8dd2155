package registry

import (
	"context"

	"varve/internal/registry/catalog"
	"varve/internal/registry/schema"
	"varve/internal/registry/validation"
)

// ForValidation returns the broker's own view of the registry, which checks no permissions.
func (s *Service) ForValidation() validation.Registry { return brokerView{s} }

type brokerView struct{ service *Service }

// State implements validation.Registry.
func (v brokerView) State() *catalog.State { return v.service.log.State() }

// ParsedSchema implements validation.Registry.
func (v brokerView) ParsedSchema(ctx context.Context, s *catalog.Schema) (schema.Schema, error) {
	return v.service.parser.stored(ctx, v.State(), s)
}

// CatchUp gives up early on a Postgres that hangs, since the producer's other requests wait meanwhile.
func (v brokerView) CatchUp(ctx context.Context) error {
	if !v.service.syncer.sync(ctx, false) {
		return errUnavailable
	}
	return nil
}
