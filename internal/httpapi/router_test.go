package httpapi

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The request and its client end at the same moment, and either may be noticed first.
func TestALoginAtASilentBrokerIsATimeout(t *testing.T) {
	t.Parallel()
	silent := func(context.Context, string, string) (net.Conn, error) {
		connection, _ := net.Pipe()
		return connection, nil
	}
	auth := Auth{Client: func(Credentials) []kgo.Opt {
		return []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1"), kgo.Dialer(silent)}
	}}

	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, APIRoot, nil)

			_, err := NewRouter(auth, nil).(*router).authenticate(r)
			if err == nil || StatusOf(err) != http.StatusGatewayTimeout {
				t.Fatalf("%v, want status 504", err)
			}
		})
	}
}
