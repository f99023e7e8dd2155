package httpapi

import (
	"fmt"
	"net"
	"strings"

	"varve/internal/config"
)

// ReadyzURL returns where a broker with these settings answers on its own machine. The other
// settings may be incomplete.
func ReadyzURL(set map[string]string) (string, error) {
	listen, isSet := set["varve.http.listen"]
	if !isSet {
		def, _ := config.BrokerDef("varve.http.listen")
		listen = def.Default
	}
	host, port, err := net.SplitHostPort(strings.TrimSpace(listen))
	if err != nil {
		return "", fmt.Errorf("varve.http.listen: %w", err)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}

	scheme := "http"
	if strings.Contains(strings.ToUpper(set["varve.http.security.protocol"]), "SSL") {
		scheme = "https"
	}
	return scheme + "://" + net.JoinHostPort(host, port) + "/readyz", nil
}
