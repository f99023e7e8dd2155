package connect

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/textfmt"
	"varve/internal/client/kafkaclient"
)

// A Cluster is the one that a command acts on. Kafka, Admin, Registry and Direct connect to it, and to no other. It
// holds no connection itself, and is not safe for concurrent use.
type Cluster struct {
	*inputs
	flags     *Flags
	addresses []*address  // copies of given, so that each run of --watch probes again
	kafka     *kgo.Client // the caller's, if it has one open
}

// Kafka returns a client of the brokers, one of which has responded. The caller closes it.
func (c *Cluster) Kafka(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	cfg, err := c.clientConfig()
	if err != nil {
		return nil, err
	}
	if err := c.verify(ctx, c.find(brokersKind)); err != nil {
		return nil, err
	}
	c.use(c.find(brokersKind))
	return cfg.Connect(ctx, options...)
}

// ID returns the cluster id as Kafka clients see it, or "" if the cluster does not report it. It asks the address that
// the command uses, so it follows Kafka, Admin, Registry or Direct.
func (c *Cluster) ID(ctx context.Context) string {
	a := *c.target.Load()
	c.probeWithLogin(ctx, &a)
	return a.id
}

// Describe names the cluster and the source of its address. It fails if the command would be refused.
func (f *Flags) Describe(ctx context.Context) (string, error) {
	c, err := f.Resolve(ctx)
	switch {
	case err != nil || c.target.Load() != nil:
	case f.UsesAdmin:
		err = c.Admin(ctx, func(Admin) error { return nil })
	default:
		if c.kafka, err = c.Kafka(ctx); err == nil {
			defer c.kafka.Close()
		}
	}
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("Cluster %s, from %s", cmp.Or(c.ID(ctx), "with an unknown id"), c.target.Load()), nil
}

func (c *Cluster) use(a *address) { c.target.CompareAndSwap(nil, new(*a)) }

// find returns the address of a kind, or nil. There is always one of the brokers.
func (c *Cluster) find(k kind) *address {
	for _, a := range c.addresses {
		if a.kind == k {
			return a
		}
	}
	return nil
}

func (c *Cluster) clientConfig() (*kafkaclient.Config, error) {
	cfg, err := c.client()
	if err == nil && cfg.Warning != "" {
		c.warn("%s", cfg.Warning)
	}
	return cfg, err
}

// withKafka calls do with a client of the brokers, which it does not verify.
func (c *Cluster) withKafka(ctx context.Context, do func(*kgo.Client) error) error {
	if c.kafka != nil {
		return do(c.kafka)
	}
	cfg, err := c.client()
	if err != nil {
		return err
	}
	client, err := cfg.Connect(ctx, kgo.RequestRetries(RequestRetries))
	if err != nil && strings.Contains(err.Error(), kerr.IllegalSaslState.Message) { // Connect keeps only the text
		// The listener has no SASL: the login is meant for an HTTP port.
		client, err = kafkaclient.WithoutLogin(cfg).Connect(ctx, kgo.RequestRetries(RequestRetries))
	}
	if err != nil {
		return err
	}
	defer client.Close()
	return do(client)
}

// warn prints a warning, once for a command.
func (c *Cluster) warn(format string, args ...any) {
	text := textfmt.Printable(fmt.Sprintf(format, args...))
	if _, repeated := c.warned.LoadOrStore(text, true); !repeated && c.flags.cmd != nil {
		c.flags.cmd.PrintErrln("warning:", text)
	}
}
