package admin

import (
	"context"
	"errors"

	"github.com/google/uuid"

	"varve/internal/bucket/objstore"
	"varve/internal/bucket/skipindex"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

// IsIndexOnly reports whether an error of tiering.Verify leaves all records of the segment intact.
func IsIndexOnly(err error) bool {
	return errors.Is(err, objstore.ErrIndexOnly) || errors.Is(err, skipindex.ErrDamaged)
}

// RequestIndex has the leader rebuild the index of a segment whose records are intact. It withdraws an earlier verdict
// that the segment cannot be replaced, which dates from when its records were missing, too.
func RequestIndex(ctx context.Context, store *postgres.Store, row *metadata.RemoteSegment, problem string) error {
	refused, err := store.ReportDamage(ctx, row.ID, problem)
	if err != nil || refused == "" || row.IdxBytes == 0 { // leaders keep trying an index that a restore has withdrawn
		return err
	}

	// The report about a fork's segment may be filed under the original.
	for _, id := range []uuid.UUID{row.ID, row.Objects().ID} {
		if err := store.SettleDamage(ctx, id, ""); err != nil {
			return err
		}
	}
	_, err = store.ReportDamage(ctx, row.ID, problem)
	return err
}

// reportLostObject has the leader repair a segment if an operation has failed for one of its objects.
func (s *Service) reportLostObject(ctx context.Context, failure error) {
	object, ok := errors.AsType[*objstore.ObjectError](failure)
	if !ok || !tiering.IsLost(failure) {
		return
	}
	if row, _, isSegment := tiering.ParseKey(object.Key); isSegment {
		_, _ = s.Store.ReportDamage(ctx, row.ID, object.Error()) // the next reader reports it again
	}
}
