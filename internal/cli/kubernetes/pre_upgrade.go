package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/cli/cluster"
	"varve/internal/cli/connect"
	"varve/internal/cli/kube"
	"varve/internal/config"
	"varve/internal/config/configfile"
	"varve/internal/store/postgres"
	"varve/metadata"
)

func preUpgradeCommand() *cobra.Command {
	var hook kube.Hook
	var flags connect.Flags
	cmd := &cobra.Command{
		Use:    "pre-upgrade",
		Short:  "Check an upgrade, grow volumes, and drain the brokers that leave",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if hook.Namespace == "" || hook.StatefulSet == "" || hook.Replicas < 0 || !cmd.Flags().Changed("replicas") {
				return errors.New("give --namespace, --statefulset and --replicas")
			}
			if hook.API, err = newClient(cmd); err != nil {
				return err
			}
			if err := checkSettings(cmd.Context(), flags.Config); err != nil {
				return fmt.Errorf("no broker would start with the new settings: %w", err)
			}
			hook.Out = cmd.OutOrStdout()
			hook.Cluster = viaPostgres{flags, hook.Out}
			return hook.Run(cmd.Context())
		},
	}
	f := cmd.Flags()
	f.StringVar(&flags.Config, "config", "", "the brokers' new configuration file")
	f.StringVar(&hook.Namespace, "namespace", "", "namespace of the release")
	f.StringVar(&hook.StatefulSet, "statefulset", "", "name of its StatefulSet")
	f.IntVar(&hook.Replicas, "replicas", 0, "the new number of brokers")
	f.StringVar(&hook.VolumeSize, "volume-size", "", "the new size of their volumes")
	f.StringVar(&hook.PodChecksum, "pod-checksum", "", "checksum of the new pod template, for a rolling update")
	f.StringSliceVar(&hook.Listeners, "listeners", nil, "NAME:PROTOCOL of the new listeners, the brokers' own first")
	f.BoolVar(&hook.LowDefaults, "low-defaults", false, "the default durability is lowered to fit --replicas")
	f.DurationVar(&hook.Timeout, "timeout", 4*time.Minute, "cancel the drain and fail after this long")
	return cmd
}

// checkSettings reads the file at path as a broker does, and opens no connection.
func checkSettings(ctx context.Context, path string) error {
	found, err := configfile.Find(ctx, path)
	if err != nil {
		return err
	}
	if found.Set["varve.metadata.url"] == "" {
		return configfile.ErrNoPostgres
	}
	_, err = config.NewBroker(found.Set)
	return err
}

// viaPostgres is a kube.Cluster. It connects for each call, because most upgrades make none.
type viaPostgres struct {
	flags connect.Flags
	out   io.Writer
}

// Snapshot implements kube.Cluster.
func (c viaPostgres) Snapshot(ctx context.Context) (im *metadata.Image, cfg *config.Broker, err error) {
	err = c.flags.Direct(ctx, func(settings *config.Broker, store *postgres.Store) (err error) {
		cfg = settings
		im, err = store.Snapshot(ctx)
		return err
	})
	return im, cfg, err
}

// Drain runs varve cluster drain.
func (c viaPostgres) Drain(ctx context.Context, ids []metadata.BrokerID) error {
	args := []string{"drain", "--config", c.flags.Config}
	for _, id := range ids {
		args = append(args, fmt.Sprint(id))
	}
	cmd := cluster.Command()
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(args)
	cmd.SetOut(c.out)
	cmd.SetErr(c.out)
	return cmd.ExecuteContext(ctx)
}

// CancelDrain implements kube.Cluster.
func (c viaPostgres) CancelDrain(ctx context.Context, id metadata.BrokerID) error {
	err := c.flags.Direct(ctx, func(_ *config.Broker, store *postgres.Store) error {
		return store.SetDraining(ctx, id, false)
	})
	if errors.Is(err, kerr.BrokerIDNotRegistered) {
		return nil
	}
	return err
}
