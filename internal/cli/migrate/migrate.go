// Package migrate has varve migrate: the schema's migrations, and the import from Kafka.
package migrate

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"varve/internal/base/logging"
	"varve/internal/cli/connect"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
	"varve/internal/store/postgres"
)

// Command returns varve migrate.
func Command() *cobra.Command {
	var flags connect.Flags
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

			version, err := postgres.Migrate(cmd.Context(), url, args[0], logging.NewWriter(cmd.ErrOrStderr()))
			if err != nil {
				return configfile.WrapMetadataError(err)
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "schema version %d\n", version)
			return err
		},
	}
	flags.AddURLFlag(cmd)
	cmd.AddCommand(fromKafkaCommand())
	return cmd
}
