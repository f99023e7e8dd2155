package connect

import (
	"context"
	"net"
	"net/url"
	"slices"
	"strings"

	"varve/internal/config/configfile"
	"varve/internal/config/environ"
)

// A Choice is an address that a profile or a variable gives to commands without flags.
type Choice struct {
	Text     string // names the source and the address, without a password
	Variable string // that gives it; empty: the current profile does

	kind  kind
	value string
}

// Choices returns the addresses that commands without flags take. It opens no connection.
func Choices(ctx context.Context) (all []Choice, _ error) {
	c, err := new(Flags).Resolve(ctx)
	if err != nil {
		return nil, err
	}
	for _, a := range c.addresses {
		choice := Choice{Text: a.String(), kind: a.kind, value: a.value}
		switch a.rank {
		case byDefault:
			continue
		case byNamedProfile:
			choice.Variable = ProfileEnv
		case byEnvironment:
			choice.Variable = a.source
		}
		if a.kind == postgresKind {
			choice.value = environ.From(ctx).Get(configfile.EnvName(metadataSetting))
		}
		all = append(all, choice)
	}
	return all, nil
}

// IsAmong reports whether the choice leads only to servers at these addresses, each a URL or HOST:PORT.
func (c Choice) IsAmong(addresses []string) bool {
	if c.kind == postgresKind { // its host may be a socket, given as a parameter
		return slices.Contains(addresses, c.value)
	}

	var hosts []string
	for _, address := range addresses {
		hosts = append(hosts, hostAndPort(address))
	}
	for address := range strings.SplitSeq(c.value, ",") {
		if !slices.Contains(hosts, hostAndPort(address)) {
			return false
		}
	}
	return true
}

// hostAndPort returns the server of a URL or of HOST:PORT, with one name for this machine.
func hostAndPort(address string) string {
	address = strings.TrimSpace(address)
	if u, err := url.Parse(address); err == nil && u.Host != "" {
		address = u.Host
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return net.JoinHostPort(canonicalHost(host), port)
}
