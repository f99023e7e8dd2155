package kafkaclient

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"varve/internal/base/urls"
	tags "varve/internal/protocol"
)

// These are functions, because the methods of Config are frozen with cmd/varve/kafkaclient.

// ErrThirdParty means that a schema registry is not Varve's, and so belongs to no cluster.
var ErrThirdParty = errors.New("it is not a Varve registry")

// WithAdminURL returns a copy of c whose Call goes to address.
func WithAdminURL(c *Config, address string) *Config {
	other := *c
	other.adminURL = address
	return &other
}

// WithoutLogin returns a copy of c that sends no password or token.
func WithoutLogin(c *Config) *Config {
	other := *c
	if c.login != nil {
		other.options = c.options[:len(c.options)-1] // protocol.options adds the login last
	}
	other.login, other.protocol.sasl = nil, false
	return &other
}

// HasLogin reports whether c has a password or a token.
func HasLogin(c *Config) bool { return c.login != nil }

// CheckAdvertised returns an error if it is unsafe to use a URL that the brokers advertise. identified says that it has
// reported their cluster id. Since the id is public, that does not justify taking a login out of TLS.
func CheckAdvertised(c *Config, address string, identified bool) error {
	downgrades := c.login != nil && c.protocol.tls && !strings.HasPrefix(address, "https:")
	if identified && !downgrades {
		return nil
	}
	return checkFound(address, c.Brokers)
}

// AdminClusterID returns the cluster id of the HTTP port at address, or "" if it reports none. Only with logIn does it
// send credentials, which older brokers may need for it.
func AdminClusterID(ctx context.Context, c *Config, address string, logIn bool) (string, error) {
	c = WithAdminURL(c, address)
	if _, err := WithoutLogin(c).adminBase(); err != nil {
		return "", err
	}
	// A proxy may forward only the API's paths.
	header, err := WithoutLogin(c).getJSON(ctx, address, "/api/v1/openapi.yaml", nil)
	if err != nil {
		return "", withProfile(fmt.Errorf("no broker answers at %s: %s", address, c.whyNoAdmin(err)), c.profile)
	}
	if id := header.Get(tags.ClusterIDHeader); id != "" || c.login != nil && !logIn {
		return id, nil
	}

	// Older brokers have the id in this response only, which needs a backup and a permission.
	var offsets struct {
		ID string `json:"cluster_id"`
	}
	request := map[string]any{"group": "varve-cluster-id", "at": time.Now()}
	_ = c.Call(ctx, "/api/v1/groups/offsets-at", request, func(string) {}, &offsets)
	return offsets.ID, nil
}

// RegistryClusterID is AdminClusterID for a schema registry. It may return ErrThirdParty.
func RegistryClusterID(ctx context.Context, c *Config, address string, logIn bool) (string, error) {
	if !logIn {
		c = WithoutLogin(c)
	}
	var version struct{ CommitID *string }
	header, err := c.getJSON(ctx, address, "/v1/metadata/version", &version)
	if err != nil {
		return "", fmt.Errorf("the registry at %s: %s", urls.Redact(address), c.whyNoRegistry(err))
	}
	id := header.Get(tags.ClusterIDHeader)
	if id != "" || strings.Contains(header.Get("WWW-Authenticate"), `realm="Varve"`) {
		return id, nil
	}

	// Older brokers have an empty commit id. Confluent's registry would name the Kafka that stores its schemas.
	if version.CommitID == nil || *version.CommitID != "" {
		return "", ErrThirdParty
	}
	var metadata struct {
		Scope struct{ Clusters map[string]string }
	}
	_, err = c.getJSON(ctx, address, "/v1/metadata/id", &metadata)
	return metadata.Scope.Clusters["kafka-cluster"], err
}

func (c *Config) whyNoRegistry(err error) string {
	if _, isNetwork := errors.AsType[*net.OpError](err); isNetwork { // the advice of why is about --brokers
		return err.Error()
	}
	return c.why(err)
}

// getJSON returns the header of a response, and decodes its body into result if that fits.
func (c *Config) getJSON(ctx context.Context, address, path string, result any) (http.Header, error) {
	transport, err := c.RegistryTransport(address)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(address, "/")+path, nil)
	if err != nil {
		return nil, err
	}
	request.Close = true
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()

	// A broker that is starting must not pass for an older one.
	if response.StatusCode >= http.StatusBadGateway && response.Header.Get(tags.ClusterIDHeader) == "" {
		return nil, fmt.Errorf("the response is %q: try again", response.Status)
	}
	_ = json.NewDecoder(io.LimitReader(response.Body, 1<<16)).Decode(&result)
	return response.Header, nil
}
