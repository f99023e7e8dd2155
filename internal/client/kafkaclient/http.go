package kafkaclient

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"

	"varve/internal/auth/clienttls"
)

// Get asks a broker's HTTP port for a page. It trusts the authorities that the connection to the
// brokers trusts. It logs in with the same user: by https, or by http if a port of this machine asks
// for it. SCRAM never sends a password as it is, and HTTP does. The caller closes the body.
// Only the hosts of c.Brokers, and otherBrokers of the same cluster, get the password.
func (c *Config) Get(ctx context.Context, url string, otherBrokers []string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}

	name, password := c.Login()
	mayLogIn := name != "" && c.isBroker(request.URL.Hostname(), otherBrokers)
	transport := &http.Transport{DisableKeepAlives: true}
	if request.URL.Scheme == "https" {
		certificates, err := clienttls.New(c.set)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = certificates.Client(request.URL.Hostname())
		if mayLogIn {
			request.SetBasicAuth(name, password)
		}
	}
	response, err := transport.RoundTrip(request) // follows no redirect
	isLocal := request.URL.Scheme == "http" && isLoopback(request.URL.Hostname())
	if err != nil || response.StatusCode != http.StatusUnauthorized || !mayLogIn || !isLocal {
		return response, err
	}
	_ = response.Body.Close() // it is not read
	request = request.Clone(ctx)
	request.SetBasicAuth(name, password)
	return transport.RoundTrip(request)
}

// isBroker returns true if a host is that of one of c.Brokers, or one of others.
func (c *Config) isBroker(host string, others []string) bool {
	for _, address := range c.Brokers {
		if seed, _, err := net.SplitHostPort(address); err == nil && strings.EqualFold(seed, host) {
			return true
		}
	}
	return slices.ContainsFunc(others, func(other string) bool { return strings.EqualFold(other, host) })
}
