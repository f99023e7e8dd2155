package cli

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/httpapi"
)

// TestHealthcheck: the command tells a broker that starts from one that serves, with and without
// TLS.
func TestHealthcheck(t *testing.T) {
	for protocol, start := range map[string]func(http.Handler) *httptest.Server{
		"PLAINTEXT": httptest.NewServer,
		"SASL_SSL":  httptest.NewTLSServer,
	} {
		t.Run(protocol, func(t *testing.T) {
			h := httpapi.NewServer(prometheus.NewRegistry(), &httpapi.Guard{}, slog.New(slog.DiscardHandler))
			port := start(h.Server.Handler)
			defer port.Close()

			// In a container the broker listens on all addresses.
			_, number, _ := net.SplitHostPort(port.Listener.Addr().String())
			t.Setenv("VARVE_HTTP_LISTEN", "0.0.0.0:"+number)
			t.Setenv("VARVE_HTTP_SECURITY_PROTOCOL", protocol)
			check := func() error {
				cmd := root()
				cmd.SetArgs([]string{"healthcheck"})
				cmd.SetOut(io.Discard)
				return cmd.ExecuteContext(t.Context())
			}

			if err := check(); err == nil || !strings.Contains(err.Error(), "not serving Kafka clients yet") {
				t.Errorf("while the broker starts: %v", err)
			}
			h.Ready.Store(true)
			if err := check(); err != nil {
				t.Errorf("while the broker serves: %v", err)
			}
		})
	}
}
