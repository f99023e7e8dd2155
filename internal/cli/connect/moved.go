package connect

import (
	"context"
	"errors"
	"fmt"
	"os"

	"varve/internal/config/configfile"
	"varve/internal/store/postgres"
)

// ErrPostgresMoved says that waiting for Postgres is in vain: a command keeps the address with which it began.
var ErrPostgresMoved = errors.New("the address of Postgres in --config has changed, as it does when varve dev restarts")

// explainOutage returns ErrPostgresMoved in place of an outage of a Postgres that --config no longer names, and
// otherwise err.
func (c *Cluster) explainOutage(ctx context.Context, err error) error {
	_, isOutage := errors.AsType[*postgres.UnavailableError](err)
	if isOutage && c.hasPostgresMoved(ctx) {
		return fmt.Errorf("%w: repeat the command", ErrPostgresMoved)
	}
	return err
}

// hasPostgresMoved reads --config again. It returns false if that fails, or the file's URL is not the one in use.
func (c *Cluster) hasPostgresMoved(ctx context.Context) bool {
	file, set, err := c.readSettings(ctx)
	used := set[metadataSetting]
	if err != nil || file[metadataSetting] != used {
		return false
	}

	// A second read of a pipe could block.
	info, err := os.Stat(c.flags.Config)
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	file, err = configfile.SettingsInFile(c.flags.Config)
	named := file[metadataSetting]
	return err == nil && named != "" && named != used && !postgres.SameDatabase(named, used)
}
