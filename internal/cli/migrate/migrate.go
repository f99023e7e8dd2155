// Package migrate has varve migrate: the schema's migrations, and the import from Kafka.
package migrate

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"varve/internal/base/logging"
	"varve/internal/base/plan"
	"varve/internal/base/urls"
	"varve/internal/cli/connect"
	"varve/internal/cli/output"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
	"varve/internal/store/postgres"
	"varve/migrations"
)

// Command returns varve migrate.
func Command() *cobra.Command {
	var flags connect.Flags
	var review output.Review
	cmd := &cobra.Command{
		Use:   "migrate up|down|version",
		Short: "Bring the metadata schema in Postgres up to date, take it down, or print its version",
		Example: `  varve migrate up --url postgres://varve@127.0.0.1:5432/varve
  VARVE_METADATA_URL=postgres://… varve migrate version`,
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		ValidArgs: []string{"up", "down", "version"},
		RunE: func(cmd *cobra.Command, args []string) error {
			if flags.URL+environ.From(cmd.Context()).Get("VARVE_METADATA_URL") == "" {
				return errors.New("varve.metadata.url is not set: give --url postgres://user@host:port/database")
			}
			url, err := flags.MetadataURL(cmd.Context())
			if err != nil {
				return err
			}

			if direction := args[0]; review.DryRun || direction == "down" && review.Asks(cmd) {
				p, err := planMigration(cmd.Context(), url, direction)
				if err != nil {
					return err
				}
				target := output.NamedTarget("Database " + urls.Redact(url))
				if approved, err := review.Approve(cmd, target, output.Format{}, p); !approved {
					return err
				}
			}

			version, err := postgres.Migrate(cmd.Context(), url, args[0], logging.NewWriter(cmd.ErrOrStderr()))
			if err != nil {
				return configfile.WrapMetadataError(err)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "schema version %d\n", version)
			return err
		},
	}
	flags.AddURLFlag(cmd)
	review.AddFlags(cmd)
	cmd.AddCommand(fromKafkaCommand())
	return cmd
}

// planMigration returns what a migration in a direction does to the database at url.
func planMigration(ctx context.Context, url, direction string) (p plan.Plan, _ error) {
	version, err := postgres.Migrate(ctx, url, "version", nil)
	switch {
	case err != nil:
		return p, configfile.WrapMetadataError(err)
	case direction == "down" && version > 0:
		p.Remove("schema version %d, with all data in the tables and columns that it has added. Older brokers do "+
			"not need that: they run on a newer schema", version)
	case direction == "up" && version < migrations.Version:
		p.Change("migrates the schema from version %d to %d", version, migrations.Version)
	default:
		p.Change("leaves the schema at version %d", version)
	}
	return p, nil
}
