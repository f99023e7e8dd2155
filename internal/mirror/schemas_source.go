package mirror

import (
	"context"
	"fmt"
	"strings"

	"varve/internal/client/kafkaclient"
	"varve/internal/registry/client"
	"varve/internal/registry/importer"
)

// registryURL is the property by which a client file names a registry.
const registryURL = "schema.registry.url"

// fileOf returns a connection that only reads the client file of a link.
func (c Cluster) fileOf(link string) *connection {
	return &connection{dir: c.Config.MirrorSources, name: link}
}

func (c *connection) namesRegistry() (bool, error) {
	file, err := c.read()
	return strings.TrimSpace(file[registryURL]) != "", err
}

// openRegistry takes the settings of Confluent's clients. The registry never gets the login for the brokers.
func (c *connection) openRegistry() (*client.Client, error) {
	file, err := c.read()
	if err != nil {
		return nil, err
	}
	own := map[string]string{"sasl.mechanism": "PLAIN", "basic.auth.user.info": file["basic.auth.user.info"]}
	for name, value := range file {
		if name, found := strings.CutPrefix(name, "schema.registry."); found {
			own[name] = strings.TrimSpace(value)
		}
	}
	address, _, _ := strings.Cut(own["url"], ",")
	if address == "" {
		return nil, fmt.Errorf("%s.properties lacks %s", c.name, registryURL)
	}
	own["security.protocol"] = "PLAINTEXT"
	if strings.HasPrefix(address, "https:") {
		own["security.protocol"] = "SSL"
	}
	source := kafkaclient.Source{File: own, Env: noEnvironment}
	if user, password, found := strings.Cut(strings.TrimSpace(own["basic.auth.user.info"]), ":"); found {
		source.X = []string{"user=" + user, "pass=" + password}
	}
	cfg, err := source.Read()
	if err != nil {
		return nil, err
	}
	transport, err := cfg.RegistryTransport(address)
	if err != nil {
		return nil, err
	}
	return client.New(address, transport)
}

func (c *connection) readSchemas(ctx context.Context) (importer.Snapshot, error) {
	from, err := c.openRegistry()
	if err != nil {
		return importer.Snapshot{}, err
	}
	defer from.Close()
	return importer.ReadAvailable(ctx, from)
}
