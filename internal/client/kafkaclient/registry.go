package kafkaclient

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"

	"varve/internal/auth/clienttls"
	"varve/security"
)

// RegistryURL returns the setting registry.url. It is empty if none was given.
func (c *Config) RegistryURL() string { return c.registryURL }

// RegistryTransport returns a transport to the schema registry at address, with the connection's certificates and
// login. It refuses other addresses, as of a redirect. If the login would be less safe there than with the brokers,
// requests go without it, and a response that asks for it becomes an error that says why.
func (c *Config) RegistryTransport(address string) (http.RoundTripper, error) {
	// The error quotes nothing, because the address may have a password.
	base, err := url.Parse(address)
	if err != nil || base.Scheme != "http" && base.Scheme != "https" || base.Hostname() == "" || base.User != nil {
		return nil, errors.New("the registry's URL has to be http://HOST:PORT or https://HOST:PORT, without name " +
			"and password")
	}

	next := &http.Transport{TLSHandshakeTimeout: answerTime, IdleConnTimeout: answerTime, MaxIdleConnsPerHost: 16,
		DialContext: (&net.Dialer{Timeout: dialTime}).DialContext}
	if base.Scheme == "https" {
		certificates, err := clienttls.New(c.set)
		if err != nil {
			return nil, err
		}
		next.TLSClientConfig = certificates.Client(base.Hostname())
	}
	return &registryTransport{Transport: next, config: c, base: base, withheld: c.whyNoLogin(base)}, nil
}

// whyNoLogin returns why the login must not go to a registry, or nil.
func (c *Config) whyNoLogin(registry *url.URL) error {
	switch {
	case c.login == nil:
		return nil
	case c.otherRegistry && !c.isBroker(registry.Hostname(), nil):
		return fmt.Errorf("that of the current profile is for other hosts: give --profile %s to send it", c.profile)
	case registry.Scheme == "https":
		return nil
	case !c.protocol.tls && (isLoopback(registry.Hostname()) || c.UsesOAuth() || c.login.Name() == security.Plain):
		return nil // unlike SCRAM, these show the secret to the network anyway
	}
	return errors.New("it would be sent in clear text: use https")
}

type registryTransport struct {
	*http.Transport
	config   *Config
	base     *url.URL
	withheld error // why the login is not sent
}

// RoundTrip implements http.RoundTripper.
func (t *registryTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if to := request.URL; to.Scheme != t.base.Scheme || to.Host != t.base.Host {
		return nil, fmt.Errorf("it redirects to %s://%s: give that address if you trust it", to.Scheme, to.Host)
	}
	if t.withheld == nil {
		request = request.Clone(request.Context())
		if err := t.config.authorize(request); err != nil {
			return nil, err
		}
	}
	response, err := t.Transport.RoundTrip(request)
	if err == nil && response.StatusCode == http.StatusUnauthorized && t.withheld != nil {
		_ = response.Body.Close() // it is not read
		return nil, fmt.Errorf("it wants a login, but %w", t.withheld)
	}
	return response, err
}
