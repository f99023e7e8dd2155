package connect

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textinput"
	"varve/internal/broker/authconfig"
	"varve/internal/client/kafkaclient"
	"varve/internal/config"
	"varve/internal/config/configfile"
)

// BootstrapFlags say how a command connects to the brokers. It takes the same file of settings as
// Kafka's tools.
type BootstrapFlags struct {
	Bootstrap string // HOST:PORT[,HOST:PORT...]
	Settings  string // path of client.properties; empty: no encryption and no login
}

// AddSettingsFlag adds the flag --command-config to cmd. Kafka's tools have the same one.
func (r *BootstrapFlags) AddSettingsFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.Settings, "command-config", "",
		"client.properties or kcat.conf with how to log in to the brokers")
}

// Client returns a client of the brokers. options are added to those that the settings give.
func (r *BootstrapFlags) Client(options ...kgo.Opt) (*kgo.Client, error) {
	options = append(options, kgo.SeedBrokers(strings.Split(r.Bootstrap, ",")...))
	if r.Settings != "" {
		safe, err := ClientOptions(r.Settings)
		if err != nil {
			return nil, fmt.Errorf("--command-config %s: %w", r.Settings, err)
		}
		options = append(options, safe...)
	}
	return kgo.NewClient(options...)
}

// ClientAsBroker returns a client that connects as a broker with the configuration cfg does: by the
// listener that brokers have for each other, with its certificates and its login. It asks Postgres
// where the brokers are, and notes that in bootstrap.
func (r *BootstrapFlags) ClientAsBroker(ctx context.Context, cfg *config.Broker) (*kgo.Client, error) {
	dialer, err := authconfig.DialerAsBroker(cfg)
	if err != nil {
		return nil, err
	}

	if r.Bootstrap, err = liveAddresses(ctx, cfg); err != nil {
		return nil, err
	}
	var options []kgo.Opt
	if dialer.TLS != nil {
		options = append(options, kafkaclient.DialOverTLS(dialer.TLS))
	}
	if dialer.Login != nil {
		options = append(options, kgo.SASL(dialer.Login))
	}
	return r.Client(options...)
}

// liveAddresses returns where the live brokers reach each other, as HOST:PORT[,HOST:PORT...].
func liveAddresses(ctx context.Context, cfg *config.Broker) (string, error) {
	if cfg.MetadataURL == "" {
		return "", errors.New("varve.metadata.url is not set: give --config FILE, or --bootstrap HOST:PORT")
	}
	store, err := OpenStore(ctx, cfg)
	if err != nil {
		return "", err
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

// Explain adds to a client's error which brokers were asked. If they want a login, it names the
// missing flag.
func (r *BootstrapFlags) Explain(err error) error {
	err = fmt.Errorf("asking %s: %w", r.Bootstrap, err)
	var closed *kgo.ErrFirstReadEOF
	if r.Settings == "" && errors.As(err, &closed) {
		return fmt.Errorf("%w (brokers that want a login need --command-config client.properties)", err)
	}
	return err
}

// ClientOptions reads a client.properties of Kafka's tools, and returns options for the same
// encryption and login. Other settings in the file are ignored.
func ClientOptions(path string) ([]kgo.Opt, error) {
	set, err := ReadClientProperties(path)
	if err != nil {
		return nil, err
	}
	return kafkaclient.Options(set)
}

// librdkafkaLine matches the lines with credentials or paths by names that only librdkafka has.
var librdkafkaLine = regexp.MustCompile(`(?m)^[ \t]*(sasl\.(username|password|oauthbearer\.client\.(id|secret))|` +
	`(ssl|https)\.(ca|certificate|key)\.location)[ \t]*=.*`)

// ReadClientProperties returns the settings of a client.properties or kcat.conf. Its errors do not
// name path.
func ReadClientProperties(path string) (map[string]string, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	text, err := textinput.Decode("", data)
	if err != nil {
		return nil, err
	}

	// kcat knows neither escapes nor continued lines.
	text = librdkafkaLine.ReplaceAllStringFunc(text, strings.NewReplacer(`\`, `\\`).Replace)
	set := map[string]string{}
	return set, configfile.ParseProperties(text, set)
}
