package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/cmd/varve/kafkaclient"
	"varve/internal/admin/health"
	"varve/internal/config"
	"varve/internal/configfile"
	"varve/internal/environ"
	"varve/metadata"
	"varve/metadata/postgres"
)

// ReadState reads the state of the cluster from the brokers.
func (c *Flags) ReadState(ctx context.Context) (health.State, error) {
	client, err := c.Open(ctx, kgo.RequestRetries(RequestRetries))
	if err != nil {
		return health.State{}, err
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
	defer cancel()
	return health.FromBrokers(ctx, client)
}

// A PostgresFlags says where a cluster's state is read.
type PostgresFlags struct {
	BootstrapFlags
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
	store, err := postgres.Open(ctx, postgres.Config{URL: cfg.MetadataURL})
	if err != nil {
		return configfile.WrapMetadataError(err)
	}
	defer store.Close()
	return f(cfg, store)
}

func (s PostgresFlags) read(ctx context.Context) (health.State, error) {
	ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
	defer cancel()

	if s.Bootstrap != "" {
		if s.Config != "" || s.URL != "" {
			return health.State{}, errors.New("--bootstrap asks a broker, --config and --url ask Postgres: give one " +
				"of them")
		}
		return s.askBroker(ctx)
	}

	cfg, err := s.Settings(ctx)
	if err != nil {
		return health.State{}, OrAskBroker(err)
	}
	return health.FromPostgres(ctx, cfg)
}

// PrefersBrokers returns true if a command that can ask either Postgres or the brokers has to use
// c. Flags count first, then the environment's Postgres, then the environment's brokers and a
// profile. It completes c with --bootstrap and --command-config.
func (s PostgresFlags) PrefersBrokers(ctx context.Context, c *Flags) (bool, error) {
	namesPostgres := s.Config != "" || s.URL != ""
	switch isNamed := c.Brokers != "" || len(c.X) > 0 || c.Profile != ""; {
	case isNamed && namesPostgres:
		return false, ErrBothPlaces
	case isNamed:
		c.Brokers = cmp.Or(c.Brokers, s.Bootstrap)
	case namesPostgres, s.Bootstrap != "", environ.From(ctx).Get(configfile.EnvName("varve.metadata.url")) != "":
		return false, nil
	case environ.From(ctx).Get(kafkaclient.EnvName("brokers")) == "":
		c.Settings = s.BootstrapFlags.Settings // a profile does not count beside it
		profile, _, err := c.findProfile(ctx)
		return profile != nil, err
	}
	c.Settings = s.BootstrapFlags.Settings
	return true, nil
}

// ReadBy is read for a command that has the flags of a connection, too.
func (s PostgresFlags) ReadBy(ctx context.Context, c Flags) (health.State, error) {
	asksBrokers, err := s.PrefersBrokers(ctx, &c)
	switch {
	case err != nil:
		return health.State{}, err
	case asksBrokers:
		return c.ReadState(ctx)
	}
	return s.read(ctx)
}

// errNowhere says that a command which asks Postgres does not know where that is.
var errNowhere = errors.New("nowhere to look: give --config FILE, or --url postgres://user@host:port/database")

// OrAskBroker adds to errNowhere that a command can also ask a broker.
func OrAskBroker(err error) error {
	if errors.Is(err, errNowhere) {
		return fmt.Errorf("%w, or --bootstrap HOST:PORT", err)
	}
	return err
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
		return nil, errNowhere
	}

	// The environment may name a file or a command that has the password of Postgres.
	configfile.AddSecrets(ctx, set)
	return config.NewBroker(set)
}

// askBroker reads the state from the brokers. They tell less than Postgres does: the image lacks
// brokers that are not live.
func (r *BootstrapFlags) askBroker(ctx context.Context) (health.State, error) {
	cl, err := r.Client()
	if err != nil {
		return health.State{}, err
	}
	defer cl.Close()

	state, err := health.FromBrokers(ctx, cl)
	if err != nil {
		return health.State{}, r.Explain(err)
	}
	return state, nil
}

// ReadImage returns the cluster's metadata.
func ReadImage(ctx context.Context, cfg *config.Broker) (*metadata.Image, error) {
	if cfg.MetadataURL == "" {
		return nil, errNowhere
	}
	ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
	defer cancel()
	store, err := postgres.Open(ctx, postgres.Config{URL: cfg.MetadataURL})
	if err != nil {
		return nil, configfile.WrapMetadataError(err)
	}
	defer store.Close()
	return store.Snapshot(ctx)
}

var ErrBothPlaces = errors.New("--config and --url ask Postgres, the flags of a connection ask brokers: " +
	"give one of them")
