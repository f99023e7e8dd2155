package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/base/urls"
	"varve/internal/bucket/buckets"
	"varve/internal/client/kafkaclient"
	"varve/internal/config/configfile"
	"varve/internal/protocol"
	"varve/internal/store/postgres"
	"varve/metadata"
)

const (
	// probeTimeout bounds a request for a cluster id.
	probeTimeout = 20 * time.Second
	// optionalProbeTimeout bounds one to a service that the command works without.
	optionalProbeTimeout = 3 * time.Second
)

// String names the address in messages, without a password.
func (a *address) String() string {
	switch a.kind {
	case postgresKind:
		return a.source
	case bucketKind:
		return "the bucket of " + a.source
	}
	return fmt.Sprintf("%s (%s)", a.source, urls.Redact(a.value))
}

// conflict returns an error if two probed addresses have reported different ids.
func conflict(a, b *address) error {
	if a.id == "" || b.id == "" || a.id == b.id {
		return nil
	}
	return fmt.Errorf("%s is cluster %q, but %s is cluster %q: remove or correct one of them", a, a.id, b, b.id)
}

// unverified refuses a, because it or chosen has reported no id.
func unverified(chosen, a *address) error {
	why := "no cluster id is reported"
	if err := cmp.Or(chosen.err, a.err); err != nil {
		why = err.Error()
	}
	remedy := "remove one"
	if a.source != kinds[a.kind].flag && (a.kind != adminKind || chosen.err == nil) {
		remedy += ", or give " + kinds[a.kind].flag
	}
	return fmt.Errorf("%s. Cannot tell whether %s and %s are the same cluster: %s", why, chosen, a, remedy)
}

// together reports whether two addresses were written side by side. A variable may be left over from other work.
func together(a, b *address) bool {
	return a.source == b.source || a.rank == b.rank && a.rank != byEnvironment
}

// verify returns an error unless the command may use a.
func (c *Cluster) verify(ctx context.Context, a *address) error {
	chosen := c.chooser(ctx, a)
	if chosen == nil {
		return nil
	}
	if c.probe(ctx, a); a.err != nil {
		return a.err
	}
	if a.id == "" && a.source == chosen.source {
		return nil
	}
	c.probe(ctx, chosen)
	if a.rank == chosen.rank || hasHost(chosen.brokers, a.value) {
		c.probeWithLogin(ctx, a)
	}
	if a.id == "" || chosen.id == "" {
		return c.verifyWithoutID(ctx, chosen, a)
	}
	return conflict(chosen, a)
}

// verifyWithoutID decides by weaker evidence than ids. a has responded.
func (c *Cluster) verifyWithoutID(ctx context.Context, chosen, a *address) error {
	// The user has named both, and only the HTTP port may be reachable, as through a tunnel.
	plausible := together(chosen, a)
	switch {
	case a.kind == postgresKind && (a.id == "" || c.isRegistered(ctx, chosen, a)):
		return nil // a database without a cluster is no other cluster's
	case a.rank == chosen.rank && chosen.err == nil: // older brokers
		plausible = true
	case a.kind == postgresKind: // an outage, with the brokers behind a load balancer
		plausible = plausible || a.rank == chosen.rank && !a.running
	default: // a host has one cluster, except for this one, where tunnels end
		plausible = plausible || hasHost(chosen.brokers, a.value) && (chosen.err == nil || !isLocal(a.value))
	}
	if !plausible {
		return unverified(chosen, a)
	}
	c.warn("cannot verify that %s and %s are the same cluster: using the latter", chosen, a)
	return nil
}

// chooser returns the address that chooses the cluster, or nil if a does.
func (c *Cluster) chooser(ctx context.Context, a *address) *address {
	for _, b := range c.addresses {
		if b == a {
			break
		}
		if b.kind == brokersKind || b.kind == adminKind && a.kind == postgresKind {
			return b
		}
		// Kafka clients do not depend on Postgres or on an HTTP port, so neither do these commands.
		if c.probeOptional(ctx, b); b.id != "" {
			return b
		}
		if b.rank < a.rank && a.rank != byDefault && !errors.Is(b.err, kafkaclient.ErrThirdParty) {
			c.warn("%s reports no cluster id, and is ignored", b)
		}
	}
	return nil
}

// probe asks a for its cluster id, once. HTTP ports get no login; Kafka and Postgres say nothing without one.
func (c *Cluster) probe(ctx context.Context, a *address) {
	if !a.probed {
		a.probed = true
		a.id, a.err = c.askID(ctx, a, false)
	}
}

func (c *Cluster) probeOptional(ctx context.Context, a *address) {
	ctx, cancel := context.WithTimeout(ctx, optionalProbeTimeout)
	defer cancel()
	c.probe(ctx, a)
}

// probeWithLogin is probe for an address that may have the login, which the HTTP ports of older brokers need.
func (c *Cluster) probeWithLogin(ctx context.Context, a *address) {
	if c.probe(ctx, a); a.id == "" && a.err == nil && (a.kind == adminKind || a.kind == registryKind) {
		a.id, _ = c.askID(ctx, a, true) // the id stays unknown
	}
}

func (c *Cluster) askID(ctx context.Context, a *address, logIn bool) (id string, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	switch a.kind {
	case bucketKind:
		owner, err := buckets.ReadClusterID(ctx, a.value)
		return protocol.ClusterID(owner), err
	case postgresKind:
		url, err := c.postgresURL(ctx, a)
		if err != nil {
			return "", err
		}
		cluster, running, err := postgres.ReadClusterID(ctx, url)
		if err != nil {
			return "", configfile.WrapMetadataError(err)
		}
		a.running = running
		return protocol.ClusterID(cluster), nil
	}

	cfg, err := c.client()
	switch {
	case err != nil:
		return "", err
	case a.kind == adminKind:
		return kafkaclient.AdminClusterID(ctx, cfg, a.value, logIn)
	case a.kind == registryKind:
		return kafkaclient.RegistryClusterID(ctx, cfg, a.value, logIn)
	}
	a.brokers = slices.Clone(cfg.Brokers)
	err = c.withKafka(ctx, func(client *kgo.Client) error {
		metadata, err := kadm.NewClient(client).BrokerMetadata(ctx)
		id = metadata.Cluster
		for _, b := range metadata.Brokers {
			a.brokers = append(a.brokers, net.JoinHostPort(b.Host, fmt.Sprint(b.Port)))
		}
		return err
	})
	return id, err
}

// isRegistered reports whether one of the brokers at chosen has registered in a database.
func (c *Cluster) isRegistered(ctx context.Context, chosen, database *address) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	url, _ := c.postgresURL(ctx, database)              // the probe has used it
	brokers, _ := postgres.ReadRevivalBrokers(ctx, url) // an error is no evidence
	for _, b := range brokers {
		for _, at := range append(b.Endpoints, metadata.Endpoint{Host: b.Host, Port: b.Port}) {
			if slices.ContainsFunc(chosen.brokers, func(seed string) bool {
				host, port, _ := net.SplitHostPort(seed)
				return canonicalHost(host) == canonicalHost(at.Host) && port == fmt.Sprint(at.Port)
			}) {
				return true
			}
		}
	}
	return false
}

// hasHost reports whether a URL has the host of one of brokers.
func hasHost(brokers []string, address string) bool {
	at, err := url.Parse(address)
	return err == nil && slices.ContainsFunc(brokers, func(broker string) bool {
		host, _, _ := net.SplitHostPort(broker)
		return canonicalHost(host) == canonicalHost(at.Hostname())
	})
}

func isLocal(address string) bool { return hasHost([]string{kafkaclient.DefaultBrokers}, address) }

func canonicalHost(host string) string {
	if host == "127.0.0.1" || host == "::1" {
		return "localhost"
	}
	return strings.ToLower(host)
}
