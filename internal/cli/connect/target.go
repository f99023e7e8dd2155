package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/admin/health"
	"varve/internal/client/kafkaclient"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/config/environ"
	"varve/internal/store/postgres"
)

// A Target has the flags of commands about the cluster, which ask either its brokers or Postgres.
type Target struct {
	postgres  PostgresFlags
	brokers   Flags
	bootstrap BootstrapFlags
}

// AddFlags adds the flags to a command.
func (t *Target) AddFlags(cmd *cobra.Command) {
	t.postgres.AddFlags(cmd)
	t.brokers.AddOwnFlags(cmd)
	t.bootstrap.AddSettingsFlag(cmd)
	cmd.Flags().StringVar(&t.bootstrap.Bootstrap, "bootstrap", "",
		"ask the brokers at HOST:PORT[,HOST:PORT...] instead of Postgres")
}

// Do calls one of two functions: viaBrokers with a client, or viaPostgres with the store and a
// broker's settings. Flags choose first, then the environment's Postgres, then its brokers and a
// profile. The function's context ends after health.StatusTimeout.
func (t *Target) Do(ctx context.Context, viaBrokers func(context.Context, *kgo.Client) error,
	viaPostgres func(context.Context, *config.Broker, *postgres.Store) error) error {
	client, explain, err := t.connect(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, health.StatusTimeout)
	defer cancel()

	if client != nil {
		defer client.Close()
		return explain(viaBrokers(ctx, client))
	}
	err = t.postgres.WithStore(ctx, func(cfg *config.Broker, store *postgres.Store) error {
		return viaPostgres(ctx, cfg, store)
	})
	if errors.Is(err, configfile.ErrNoPostgres) {
		return fmt.Errorf("%w, or --bootstrap HOST:PORT", err)
	}
	return err
}

// connect returns a client of the brokers, and what adds context to its errors. The client is nil
// if Postgres is to be asked.
func (t *Target) connect(ctx context.Context) (client *kgo.Client, explain func(error) error, err error) {
	flags, address := t.brokers, t.bootstrap.Bootstrap
	isNamed := flags.HasFlags()
	if !isNamed && address != "" && t.postgres != (PostgresFlags{}) {
		return nil, nil, errors.New("--bootstrap asks a broker, --config and --url ask Postgres: give one of them")
	}
	if direct, err := t.postgres.IsChosen(ctx, isNamed || address != ""); direct || err != nil {
		return nil, nil, err
	}

	// With --bootstrap alone, neither the environment nor a profile says how to log in.
	if !isNamed && address != "" {
		client, err = t.bootstrap.Client()
		return client, func(err error) error {
			if _, isRefusal := errors.AsType[*kerr.Error](err); err == nil || isRefusal {
				return err
			}
			return t.bootstrap.Explain(err)
		}, err
	}

	flags.Brokers = cmp.Or(flags.Brokers, address)
	flags.Settings = t.bootstrap.Settings
	if !isNamed && environ.From(ctx).Get(kafkaclient.EnvName("brokers")) == "" {
		var source kafkaclient.Source
		if err := flags.findProfile(ctx, &source); source.Profile == nil {
			return nil, nil, err
		}
	}
	client, err = flags.Open(ctx, kgo.RequestRetries(RequestRetries))
	return client, func(err error) error { return err }, err
}
