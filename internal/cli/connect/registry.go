package connect

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaclient"
	"varve/internal/protocol"
	"varve/internal/registry/client"
)

// ErrNoRegistry says that neither the user nor the cluster names a schema registry.
var ErrNoRegistry = errors.New("the brokers serve no schema registry: set varve.registry.listen on them, or give " +
	"--registry URL")

// AddRegistryFlag adds --registry to a command.
func (c *Flags) AddRegistryFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&c.RegistryURL, "registry", "",
		"URL of the schema registry (default: the one that the brokers name) [env: VARVE_REGISTRY_URL]")
}

// Registry returns a client of the schema registry, with the connection's login and certificates. If no flag,
// variable or profile has its URL, it asks the brokers, through kafka unless that is nil. The caller closes it.
func (c *Flags) Registry(ctx context.Context, kafka *kgo.Client) (*client.Client, error) {
	flags := *c
	if kafka != nil {
		flags.cmd = nil // opening it has printed the warnings
	}
	if c.RegistryURL != "" {
		flags.X = append(slices.Clip(c.X), "registry.url="+c.RegistryURL)
	}
	cfg, err := flags.Read(ctx)
	if err != nil {
		return nil, err
	}
	address := cfg.RegistryURL()
	if address == "" {
		if address, err = discoverRegistry(ctx, cfg, kafka); err != nil {
			return nil, err
		}
	}
	return OpenRegistry(cfg, address)
}

// OpenRegistry returns a client of the registry at address. The caller closes it.
func OpenRegistry(cfg *kafkaclient.Config, address string) (*client.Client, error) {
	transport, err := cfg.RegistryTransport(address)
	if err != nil {
		return nil, err
	}
	return client.New(address, transport)
}

func discoverRegistry(ctx context.Context, cfg *kafkaclient.Config, kafka *kgo.Client) (address string, err error) {
	if kafka == nil {
		if kafka, err = cfg.Connect(ctx, kgo.RequestRetries(RequestRetries)); err != nil {
			return "", err
		}
		defer kafka.Close()
	}
	if address, err = protocol.AskURL(ctx, kafka, protocol.RegistryURL); errors.Is(err, protocol.ErrNoURL) {
		return "", ErrNoRegistry
	}
	return address, err
}
