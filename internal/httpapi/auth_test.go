package httpapi

import (
	"log/slog"
	"net"
	"strings"
	"testing"
)

// TestOpenMetricsAreTold: a broker that serves profiles to other machines says so, and which
// setting changes it.
func TestOpenMetricsAreTold(t *testing.T) {
	for address, told := range map[string]bool{"127.0.0.1": false, "::1": false, "0.0.0.0": true, "10.0.0.1": true} {
		var said strings.Builder
		(&Guard{}).Warn(&net.TCPAddr{IP: net.ParseIP(address), Port: 9644}, slog.New(slog.NewTextHandler(&said, nil)))
		if strings.Contains(said.String(), "varve.http.security.protocol=SASL_SSL") != told {
			t.Errorf("at %s the log says %q", address, said.String())
		}
	}
}
