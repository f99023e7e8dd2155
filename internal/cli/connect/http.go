package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaclient"
	"varve/internal/protocol"
	"varve/internal/registry/client"
)

// ErrNoRegistry says that neither the user nor the cluster names a schema registry.
var ErrNoRegistry = errors.New("the brokers serve no schema registry: set varve.registry.listen on them, or give " +
	"--registry URL")

var errNoAdmin = errors.New("the brokers do not advertise their HTTP port: give --admin-url https://HOST:9644, or " +
	"--config FILE to ask Postgres")

// Registry returns a client of the schema registry, with the connection's login and certificates. The caller closes it.
func (c *Cluster) Registry(ctx context.Context) (*client.Client, error) {
	cfg, err := c.clientConfig()
	if err != nil {
		return nil, err
	}
	a, err := c.locate(ctx, registryKind)
	if errors.Is(err, kafkaclient.ErrThirdParty) {
		switch chosen := c.chooser(ctx, a); {
		case a.rank == chosen.rank || a.rank != byEnvironment:
		case !c.flags.OnlyReadsSchemas:
			return nil, unverified(chosen, a)
		case kafkaclient.HasLogin(cfg):
			c.warn("%s gets no login, because it is not Varve's: give --registry to send it", a)
			cfg = kafkaclient.WithoutLogin(cfg)
		}
	} else if err != nil {
		return nil, err
	}
	c.use(a)
	return OpenRegistry(cfg, a.value)
}

// OpenRegistry returns a client of the registry at address. The caller closes it.
func OpenRegistry(cfg *kafkaclient.Config, address string) (*client.Client, error) {
	transport, err := cfg.RegistryTransport(address)
	if err != nil {
		return nil, err
	}
	return client.New(address, transport)
}

// AdminURL returns the URL of a broker's HTTP port for another program, which may reach it where this one does not.
func (c *Cluster) AdminURL(ctx context.Context) (string, error) {
	cfg, err := c.clientConfig()
	if err != nil {
		return "", err
	}
	a, err := c.locate(ctx, adminKind)
	if err != nil && (a == nil || a.err == nil) {
		return "", err
	}
	return kafkaclient.WithAdminURL(cfg, a.value).FindAdminURL(ctx) // only checks it
}

// locate returns the cluster's HTTP port or registry: the given one, or else the one that the brokers advertise. An
// address whose probe has failed is returned with that error.
func (c *Cluster) locate(ctx context.Context, k kind) (*address, error) {
	given := c.find(k)
	if given != nil && !c.prefersDiscovery(ctx, given) {
		return given, c.verify(ctx, given)
	}
	found, err := c.discover(ctx, k)
	if err == nil {
		if given != nil && given.value != found.value {
			c.warn("%s is not known to be the cluster of %s, and is ignored", given, c.chooser(ctx, given))
		}
		return found, nil
	}

	// Older brokers advertise nothing, and a port mapping may hide what newer ones do.
	cfg, _ := c.client() // the caller has checked it
	if given == nil && k == adminKind && slices.Equal(cfg.Brokers, []string{kafkaclient.DefaultBrokers}) {
		given = &address{kind: k, rank: byDefault, source: "the default URL", value: kafkaclient.DefaultAdminURL}
	}
	if given == nil {
		return found, err
	}
	return given, c.verify(ctx, given)
}

// prefersDiscovery reports whether the brokers' own URL is a safer choice than the given one.
func (c *Cluster) prefersDiscovery(ctx context.Context, given *address) bool {
	chosen := c.chooser(ctx, given)
	if chosen == nil || together(chosen, given) {
		return false
	}
	if c.probe(ctx, given); given.err != nil {
		// A third-party registry has other schemas under the same ids, so none may stand in for it.
		return given.kind == adminKind && given.rank != chosen.rank
	}
	c.probe(ctx, chosen)
	return given.id == "" || given.id != chosen.id && given.rank != chosen.rank
}

// discover returns the URL that the brokers advertise. From here, it may lead to another cluster.
func (c *Cluster) discover(ctx context.Context, k kind) (*address, error) {
	brokers := c.find(brokersKind)
	if err := cmp.Or(c.verify(ctx, brokers), brokers.err); err != nil {
		return nil, err
	}
	tag, errNone := protocol.HTTPURL, errNoAdmin
	if k == registryKind {
		tag, errNone = protocol.RegistryURL, ErrNoRegistry
	}
	found := &address{kind: k, rank: brokers.rank, source: "the URL discovered through " + brokers.source}
	err := c.withKafka(ctx, func(client *kgo.Client) (err error) {
		connected := *c
		connected.kafka = client
		connected.probe(ctx, brokers)
		found.value, err = protocol.AskURL(ctx, client, tag)
		return cmp.Or(brokers.err, err)
	})
	if errors.Is(err, protocol.ErrNoURL) {
		return nil, errNone
	} else if err != nil {
		return nil, err
	}

	cfg, _ := c.client() // it has connected
	c.probe(ctx, found)
	if err := kafkaclient.CheckAdvertised(cfg, found.value, found.id != ""); err != nil {
		return nil, fmt.Errorf("%w: give %s", err, kinds[k].flag)
	}
	if c.probeWithLogin(ctx, found); conflict(brokers, found) != nil {
		return nil, fmt.Errorf("%s is cluster %q, but advertises %s, which from here is cluster %q: give %s", brokers,
			brokers.id, found.value, found.id, kinds[k].flag)
	}
	if errors.Is(found.err, kafkaclient.ErrThirdParty) { // a proxy
		found.err = nil
	}
	found.id = brokers.id
	return found, found.err
}
