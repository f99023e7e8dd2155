package scenario

import (
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/protocol"
	"varve/internal/test/testpg"
	"varve/internal/test/testwait"
)

func TestBrokersShareSchemasAndNameTheirPorts(t *testing.T) {
	t.Parallel()
	cluster := registrySettings{"varve.metadata.url": testpg.URL(t), "varve.bucket.url": "file://" + t.TempDir()}
	closed := startRegistry(t, cluster, registrySettings{"varve.registry.listen": ""})
	kafka, err := kgo.NewClient(kgo.SeedBrokers(closed.broker.Addr))
	check(t, err)
	defer kafka.Close()
	if url, err := protocol.AskURL(t.Context(), kafka, protocol.RegistryURL); !errors.Is(err, protocol.ErrNoURL) {
		t.Errorf("without a port: %q, %v", url, err)
	}

	a := startRegistry(t, cluster, registrySettings{"node.id": "2"})
	b := startRegistry(t, cluster, registrySettings{"node.id": "3"})
	a.want("POST /subjects/a/versions "+firstSchema, 200, `"id":1`)
	b.want("GET /schemas/ids/1", 200, "Order")
	b.want("POST /subjects/a/versions "+secondSchema, 200, `"version":2`)
	a.want("GET /subjects/a/versions/2", 200, "note")

	check(t, testwait.Retry(time.Minute, 10*time.Millisecond, func() error {
		url, err := protocol.AskURL(t.Context(), kafka, protocol.RegistryURL)
		if err == nil && url != a.broker.Registry && url != b.broker.Registry {
			t.Errorf("discovered %q", url)
		}
		return err
	}))
}

func TestPortInUse(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer taken.Close()
	set := registrySettings{"varve.registry.listen": taken.Addr().String()}
	if _, err := tryStartRegistry(t, set); err == nil || !strings.Contains(err.Error(), "varve.registry.listen") {
		t.Errorf("the start ends with %v", err)
	}
	startRegistry(t, set, registrySettings{"varve.registry.port.fallback.enable": "true"}).
		want("GET /subjects", 200, "[]")
}
