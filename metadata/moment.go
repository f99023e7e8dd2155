package metadata

import (
	"time"

	"github.com/google/uuid"
)

// A Moment says what a copy of the database is a copy of.
type Moment struct {
	ClusterID uuid.UUID
	History   uuid.UUID // which the brokers had agreed on (docs/internals/design/0007-forgetful-postgres.md)
	Schema    int       // number of the newest migration
	Version   int64     // of the metadata, as in an Image
	TakenAt   time.Time // by Postgres's clock

	PendingRestore *PendingRestore `json:",omitempty"` // nil: there is none
	ClonedFrom     uuid.UUID       `json:",omitzero"`  // the cluster from whose bucket a clone reads segments
}
