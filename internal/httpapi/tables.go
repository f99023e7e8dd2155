package httpapi

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// CatalogRoot is the path below which the Iceberg REST catalog is served.
const CatalogRoot = "/iceberg/"

// withTables serves the catalog and its S3 endpoint before next. S3 requests are told by their signature, since a
// bucket may be named like a route, and their paths must not be cleaned.
func (d *Guard) withTables(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handler := &d.Catalog
		if strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 ") {
			handler = &d.S3
		} else if !strings.HasPrefix(r.URL.Path, CatalogRoot) {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")

		// Deadlines fail only without a connection. One for reads would also end a long download.
		control, deadline := http.NewResponseController(w), time.Now().Add(loginTimeout+sendTimeout)
		_ = control.SetWriteDeadline(deadline)
		if r.ContentLength != 0 {
			_ = control.SetReadDeadline(deadline)
		}
		serveOnceMade(handler.Load(), w, r)
	})
}

// Origin returns the scheme and host by which the sender of r has reached the port, through proxies and port mappings.
// The sender controls both, so they may only be used in what goes back to it.
func Origin(r *http.Request) *url.URL {
	forwarded := func(name string) string {
		first, _, _ := strings.Cut(r.Header.Get("X-Forwarded-"+name), ",")
		return strings.TrimSpace(first)
	}
	origin := &url.URL{Scheme: "http", Host: cmp.Or(forwarded("Host"), r.Host)}
	if proto := forwarded("Proto"); strings.EqualFold(proto, "https") || proto == "" && r.TLS != nil {
		origin.Scheme = "https"
	}
	return origin
}
