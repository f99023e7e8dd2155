package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/cmd/varve/kafkaclient"
	"varve/internal/config"
	"varve/metadata/postgres"
	"varve/replica/transport"
)

// A reach says how a command connects to the brokers. It takes the same file of settings as Kafka's
// tools.
type reach struct {
	bootstrap string // HOST:PORT[,HOST:PORT...]
	settings  string // path of client.properties; empty: no encryption and no login
}

// addSettingsFlag adds the flag --command-config to cmd. Kafka's tools have the same one.
func (r *reach) addSettingsFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.settings, "command-config", "",
		"client.properties with how to log in to the brokers, as Kafka's tools take it")
}

// client returns a client of the brokers. options are added to those that the settings give.
func (r *reach) client(options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(strings.Split(r.bootstrap, ",")...))
	if r.settings != "" {
		safe, err := clientOptions(r.settings)
		if err != nil {
			return nil, fmt.Errorf("--command-config %s: %w", r.settings, err)
		}
		options = append(options, safe...)
	}
	return kgo.NewClient(options...)
}

// clientAsBroker returns a client that connects as a broker with the configuration cfg does: by the
// listener that brokers have for each other, with its certificates and its login. It asks Postgres
// where the brokers are, and notes that in bootstrap.
func (r *reach) clientAsBroker(ctx context.Context, cfg *config.Broker) (*kgo.Client, error) {
	dialer, err := dialerAsBroker(cfg)
	if err != nil {
		return nil, err
	}

	if r.bootstrap, err = liveAddresses(ctx, cfg); err != nil {
		return nil, err
	}
	var options []kgo.Opt
	if dialer.TLS != nil {
		options = append(options, kafkaclient.DialOverTLS(dialer.TLS))
	}
	if dialer.Login != nil {
		options = append(options, kgo.SASL(dialer.Login))
	}
	return r.client(options...)
}

// dialerAsBroker returns the dialer of a broker with the configuration cfg.
func dialerAsBroker(cfg *config.Broker) (transport.Dialer, error) {
	if !cfg.InterBroker.Encrypted() {
		return dialerBy(cfg.InterBroker, nil)
	}
	certificates, err := newTLS(certificatesOf(cfg.InterBroker), cfg.InterBroker.Name, newLogger())
	if err != nil {
		return transport.Dialer{}, fmt.Errorf("listener %s: %w", cfg.InterBroker.Name, err)
	}
	return dialerBy(cfg.InterBroker, certificates)
}

// liveAddresses returns where the live brokers reach each other, as HOST:PORT[,HOST:PORT...].
func liveAddresses(ctx context.Context, cfg *config.Broker) (string, error) {
	if cfg.MetadataURL == "" {
		return "", errors.New("varve.metadata.url is not set: give --config FILE, or --bootstrap HOST:PORT")
	}
	store, err := postgres.Open(ctx, postgres.Config{URL: cfg.MetadataURL})
	if err != nil {
		return "", aboutURL(err)
	}
	defer store.Close()
	im, err := store.Snapshot(ctx)
	if err != nil {
		return "", err
	}

	var addresses []string
	for _, b := range im.Brokers {
		at, found := b.Endpoint(cfg.InterBroker.Name)
		if found && !b.Fenced {
			addresses = append(addresses, net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port))))
		}
	}
	if len(addresses) == 0 {
		return "", fmt.Errorf("no live broker has a listener %s: start one, or give --bootstrap HOST:PORT",
			cfg.InterBroker.Name)
	}
	slices.Sort(addresses)
	return strings.Join(addresses, ","), nil
}

// explain adds to a client's error which brokers were asked. If they want a login, it names the
// missing flag.
func (r *reach) explain(err error) error {
	err = fmt.Errorf("asking %s: %w", r.bootstrap, err)
	var closed *kgo.ErrFirstReadEOF
	if r.settings == "" && errors.As(err, &closed) {
		return fmt.Errorf("%w (brokers that want a login need --command-config client.properties)", err)
	}
	return err
}

// clientOptions reads a client.properties of Kafka's tools, and returns options for the same
// encryption and login. Other settings in the file are ignored.
func clientOptions(path string) ([]kgo.Opt, error) {
	set, err := readClientProperties(path)
	if err != nil {
		return nil, err
	}
	return kafkaclient.Options(set)
}

// readClientProperties returns the settings of a client.properties. Its errors do not name path.
func readClientProperties(path string) (map[string]string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	set := map[string]string{}
	return set, parseProperties(decoded(text), set)
}
