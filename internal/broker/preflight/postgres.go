package preflight

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"varve/internal/config/configfile"
	"varve/internal/store/postgres"
)

const (
	// postgresRetry is the pause between attempts to reach a Postgres that is away.
	postgresRetry = time.Second
	// postgresReminder is how often the log says that a broker still waits for Postgres.
	postgresReminder = 30 * time.Second
)

// WithPostgres calls f again and again until Postgres is there, so that brokers and their database
// may start in any order. It returns at once an error that only the operator can fix, such as a
// wrong password.
func WithPostgres(ctx context.Context, log *slog.Logger, f func() error) error {
	var said time.Time
	for {
		err := f()
		if err == nil {
			return nil
		}

		var away *postgres.UnavailableError
		if !errors.As(err, &away) || away.Refused() || ctx.Err() != nil {
			return configfile.WrapMetadataError(err)
		}

		if time.Since(said) >= postgresReminder {
			said = time.Now()
			log.Warn("waiting for Postgres", "error", err,
				"hint", "the broker starts as soon as varve.metadata.url can be reached")
		}
		select {
		case <-time.After(postgresRetry):
		case <-ctx.Done():
		}
	}
}
