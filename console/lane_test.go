package console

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

func TestALatePlaceLeavesTheWholeWorkTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLane(1, pageTime)
		_, leaveFirst, err := l.enter(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(maxWait-time.Millisecond, leaveFirst)

		work, leave, err := l.enter(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer leave()
		if deadline, _ := work.Deadline(); time.Until(deadline) != pageTime {
			t.Errorf("the request has %v, want %v", time.Until(deadline), pageTime)
		}

		_, _, err = l.enter(t.Context())
		if err == nil || problemOf(err).status != http.StatusServiceUnavailable {
			t.Errorf("without a place: %v, want status 503", err)
		}
	})
}

// The request and its client end at the same moment, and either may be noticed first.
func TestASilentBrokerIsATimeout(t *testing.T) {
	t.Parallel()
	silent := func(context.Context, string, string) (net.Conn, error) {
		connection, _ := net.Pipe()
		return connection, nil
	}
	options := func(Person) []kgo.Opt { return []kgo.Opt{kgo.SeedBrokers("127.0.0.1:1"), kgo.Dialer(silent)} }

	for range 50 {
		synctest.Test(t, func(t *testing.T) {
			r := httptest.NewRequest(http.MethodGet, Root, nil)
			err := New(Config{Client: options}).visit(httptest.NewRecorder(), r, Person{}, newLane(1, time.Second), nil)
			if err == nil || problemOf(err).status != http.StatusGatewayTimeout {
				t.Fatalf("%v, want status 504", err)
			}
		})
	}
}
