package table

import (
	"context"
	"io"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
)

// An Erasure is a broker's work for one erasure in the tables that a topic has or had
// (docs/internals/design/0009-erase.md). It is not safe for concurrent use.
type Erasure interface {
	// Adopt gives the objects that Postgres does not know a row, so that the erasure waits for them. A dry run only
	// reads them.
	Adopt(ctx context.Context) error
	// Erase does what the current round needs in the tables. Call it until the erasure ends, also after errors.
	Erase(ctx context.Context) error
	// ReadVersion reads an old version of an object, and returns nil if that has neither such records, nor their
	// bounds, nor dropped columns. clean has the keys of the data files that are known to have none.
	ReadVersion(ctx context.Context, key string, open func() (io.ReadCloser, error),
		clean map[string]bool) (*metadata.Finding, error)
}

// An ErasureRequest is what an [Erasure] needs of the broker's eraser.
type ErasureRequest struct {
	ID       uuid.UUID
	Topic    metadata.TopicID
	DryRun   bool
	Matches  func(key, schemaHeader []byte) (bool, error) // the header has the key's schema id, or is nil
	Note     func(context.Context, metadata.Finding) error
	Progress func(ctx context.Context, format string, args ...any)
}

// An ErasureRound is how far an erasure has come with tables.
type ErasureRound struct {
	Round    int
	Due      bool // the topic's tables have objects, and nobody has reported them in this round
	Last     bool // all else of the round is done
	Final    bool // Last, and no round follows unless more is found; never in a dry run
	Deleting bool // a report has left objects to delete
}

// An ErasureCheckpoint says that an erasure is done with the data files that commits up to Sequence have added to a
// table, unless they are set aside.
type ErasureCheckpoint struct {
	History  uuid.UUID `json:"history"` // of Postgres; in another, replaced files may be back
	Table    uuid.UUID `json:"table"`
	Sequence int64     `json:"sequence"`
}

// An ErasureStore keeps the progress of erasures in tables. Every write may be repeated.
type ErasureStore interface {
	// Round returns the state of an erasure's current round.
	Round(ctx context.Context, id uuid.UUID) (ErasureRound, error)
	// Offsets returns where an erasure takes rows of the files that were staged before the call. all is false if a
	// leader has yet to set its end.
	Offsets(ctx context.Context, id uuid.UUID) (below []Range, all bool, err error)
	// Checkpoint returns the last one saved in the current history. Without one, only History is set.
	Checkpoint(ctx context.Context, id uuid.UUID) (ErasureCheckpoint, error)
	// SaveCheckpoint replaces the checkpoint. It is not fenced: that of a former leader is true as well.
	SaveCheckpoint(ctx context.Context, id uuid.UUID, c ErasureCheckpoint) error
	// ReplaceSetAside dooms a set-aside file. The intent next, unless its Key is empty, takes its place.
	ReplaceSetAside(ctx context.Context, key string, next File) error
	// Report has the erasure wait for the deletion of the topic's doomed objects, and for the outcome of its intents.
	// If r is Last, that completes the round.
	Report(ctx context.Context, id uuid.UUID, r ErasureRound) error
	// Due is [Store.Due] for the objects that the erasure waits for, which get no grace.
	Due(ctx context.Context, id uuid.UUID, standbyLag time.Duration, limit int) ([]string, error)
}

// IsMetadata reports whether a key is that of a table's metadata file, manifest list or manifest.
func IsMetadata(key string) bool {
	return strings.HasPrefix(key, Prefix) && strings.Contains(key, "/metadata/")
}
