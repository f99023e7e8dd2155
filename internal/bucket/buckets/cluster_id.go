package buckets

import (
	"context"
	"errors"
	"strings"

	"github.com/google/uuid"

	"varve/tiering"
)

// ReadClusterID returns the id of the cluster that owns the bucket at url, or uuid.Nil if none does. It only reads.
func ReadClusterID(ctx context.Context, url string) (uuid.UUID, error) {
	b, err := openDriver(ctx, url, true)
	if err != nil {
		return uuid.Nil, err
	}
	err = CheckClaim(ctx, b, tiering.Owner{})
	if other, claimed := errors.AsType[*tiering.OwnerError](err); claimed {
		id, _, _ := strings.Cut(other.Owner, " ")
		return uuid.Parse(id)
	}
	if errors.Is(err, tiering.ErrElsewhere) {
		err = nil
	}
	return uuid.Nil, err
}
