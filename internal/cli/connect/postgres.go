package connect

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
	"varve/internal/store/postgres"
)

// PostgresFlags are the flags of commands that can work on Postgres directly.
type PostgresFlags struct {
	Config, URL string
}

// AddFlags adds the flags of commands that ask Postgres.
func (s *PostgresFlags) AddFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.Config, "config", "", "configuration file of a broker, .yaml or .properties")
	cmd.Flags().StringVar(&s.URL, "url", "", "Postgres URL of the metadata [env: VARVE_METADATA_URL]")
}

// WithStore calls f with the metadata and the settings that say where it is, and closes it.
func (s *PostgresFlags) WithStore(ctx context.Context, f func(*config.Broker, *postgres.Store) error) error {
	cfg, err := s.Settings(ctx)
	if err != nil {
		return err
	}
	store, err := OpenStore(ctx, cfg)
	if err != nil {
		return err
	}
	defer store.Close()
	return f(cfg, store)
}

// Settings returns the settings of a broker, which say where Postgres is. They come from --config,
// --url and the environment.
func (s PostgresFlags) Settings(ctx context.Context) (*config.Broker, error) {
	set, err := configfile.Load(ctx, s.Config)
	if err != nil {
		return nil, err
	}
	if s.URL != "" {
		set["varve.metadata.url"] = s.URL
	}
	if set["varve.metadata.url"] == "" {
		return nil, configfile.ErrNoPostgres
	}

	// The environment may name a file or a command that has the password of Postgres.
	configfile.AddSecrets(ctx, set)
	return config.NewBroker(set)
}

// IsChosen returns true if a command that can ask either Postgres or the brokers has to ask
// Postgres. namesBrokers says whether a flag is about the brokers. Flags count first, then the
// environment's Postgres.
func (s PostgresFlags) IsChosen(ctx context.Context, namesBrokers bool) (bool, error) {
	namesPostgres := s.Config != "" || s.URL != ""
	if namesPostgres && namesBrokers {
		return false, errors.New("--config and --url ask Postgres, the flags of a connection ask brokers: give one " +
			"of them")
	}
	return namesPostgres || !namesBrokers && environ.From(ctx).Get(configfile.EnvName("varve.metadata.url")) != "", nil
}

// OpenStore connects to the Postgres of a broker's settings. The caller closes the store.
func OpenStore(ctx context.Context, cfg *config.Broker) (*postgres.Store, error) {
	store, err := postgres.Open(ctx, postgres.Config{URL: cfg.MetadataURL})
	if err != nil {
		return nil, configfile.WrapMetadataError(err)
	}
	return store, nil
}
