package cluster

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/internal/admin/health"
	"varve/internal/cli/connect"
	"varve/internal/config"
	"varve/internal/kafkaerr"
	"varve/metadata"
	"varve/metadata/postgres"
)

func clusterUnregisterCommand() *cobra.Command {
	var at connect.PostgresFlags
	var conn connect.Flags
	cmd := &cobra.Command{
		Use:   "unregister ID",
		Short: "Forget a broker that will not come back",
		Long: `Forget a broker that will not come back.

It must be stopped, and its replicas must have been moved to other brokers. A broker that is started again with this id
joins as a new one.`,
		Example: `  varve cluster unregister 3 --config /etc/varve/varve.yaml
  varve cluster unregister 3 --bootstrap 127.0.0.1:9092`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			id, err := strconv.ParseInt(args[0], 10, 32)
			if err != nil || id < 0 {
				return fmt.Errorf("%q is no broker id", args[0])
			}

			ctx, cancel := context.WithTimeout(cmd.Context(), health.StatusTimeout)
			defer cancel()
			if err := unregister(ctx, at, conn, int32(id)); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "broker %d is no longer registered\n", id)
			return err
		},
	}

	at.AddFlags(cmd)
	cmd.Flags().StringVar(&at.Bootstrap, "bootstrap", "",
		"ask the brokers at HOST:PORT[,HOST:PORT...] instead of Postgres")
	at.AddSettingsFlag(cmd)
	conn.AddOwnFlags(cmd)
	cmd.MarkFlagsMutuallyExclusive("bootstrap", "config")
	cmd.MarkFlagsMutuallyExclusive("bootstrap", "url")
	return cmd
}

func unregister(ctx context.Context, s connect.PostgresFlags, c connect.Flags, id int32) error {
	asksBrokers, err := s.PrefersBrokers(ctx, &c)
	switch {
	case err != nil:
		return err
	case asksBrokers:
		cl, err := c.Open(ctx)
		if err != nil {
			return err
		}
		defer cl.Close()
		return sendUnregister(ctx, cl, id, func(err error) error { return err })
	case s.Bootstrap != "":
		return askToUnregister(ctx, &s.BootstrapFlags, id)
	}

	err = s.WithStore(ctx, func(_ *config.Broker, store *postgres.Store) error {
		return store.RemoveBroker(ctx, metadata.BrokerID(id))
	})

	// The name of a refusal's code helps programmers of clients, not operators. Other errors keep
	// their whole text, which says why Postgres cannot be used.
	var refusal *kafkaerr.Error
	if errors.As(err, &refusal) {
		return errors.New(kafkaerr.Sentence(err))
	}
	return connect.OrAskBroker(err)
}

func askToUnregister(ctx context.Context, r *connect.BootstrapFlags, id int32) error {
	cl, err := r.Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	return sendUnregister(ctx, cl, id, r.Explain)
}

// sendUnregister has the brokers forget one of them. explain adds to the error if none answers.
func sendUnregister(ctx context.Context, cl *kgo.Client, id int32, explain func(error) error) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return explain(err)
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		if resp.ErrorMessage != nil {
			return fmt.Errorf("%s: %w", *resp.ErrorMessage, err)
		}
		return err
	}
	return nil
}
