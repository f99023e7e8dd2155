//go:build e2e

package security

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"varve/e2e/compare"
	"varve/internal/test/testcluster"
)

// TestLoginsExpire starts a broker with connections.max.reauth.ms. Clients are told how long their
// login is good for. One that does not log in again loses its connection after that time, and one
// that does keeps it.
func TestLoginsExpire(t *testing.T) {
	const lifetime = 3 * time.Second
	addr := testcluster.StartCluster(t, t.TempDir(), 1,
		testcluster.Set("connections.max.reauth.ms", fmt.Sprint(lifetime.Milliseconds())),
		testcluster.Set("listener.security.protocol.map", "PLAINTEXT:SASL_PLAINTEXT"),
		testcluster.Set("sasl.enabled.mechanisms", "PLAIN"),
		testcluster.Set("sasl.mechanism.inter.broker.protocol", "PLAIN"),
		testcluster.Set("listener.name.plaintext.plain.sasl.jaas.config",
			"org.apache.kafka.common.security.plain.PlainLoginModule required "+
				`username="alice" password="wonder" user_alice="wonder";`)).Address(1)

	careful := connect(t, addr)
	careful.logIn()
	careless := connect(t, addr)
	began := time.Now()
	if told := careless.logIn(); told > lifetime || told < lifetime-time.Since(began)-time.Millisecond {
		t.Errorf("the login is good for %v, want %v", told, lifetime)
	}

	testcluster.Eventually(t, patience, func() error {
		if careless.ask(kmsg.NewPtrMetadataRequest()).Silence != compare.Closed {
			return errors.New("the broker keeps a connection whose login has expired")
		}
		return nil
	})
	if took := time.Since(began); took < lifetime {
		t.Errorf("the connection has ended after %v, before its login expired", took)
	}

	// The careful client has logged in first, so its login has expired, too.
	careful.logIn()
	if reply := careful.ask(kmsg.NewPtrMetadataRequest()); reply.Frame == nil {
		t.Errorf("a client that has logged in again gets %v", reply)
	}
}

// A bareClient has one connection, and logs in only when it is told to.
type bareClient struct {
	t    *testing.T
	conn net.Conn
}

func connect(t *testing.T, addr string) bareClient {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return bareClient{t, conn}
}

// ask sends version 1 of a request: the first in which a login has a lifetime (KIP-368).
func (c bareClient) ask(req kmsg.Request) compare.Reply {
	c.t.Helper()
	req.SetVersion(1)
	reply, err := compare.Ask(c.conn, kmsg.NewRequestFormatter().AppendRequest(nil, req, 7), patience)
	if err != nil {
		c.t.Fatal(err)
	}
	return reply
}

// logIn logs in as alice, and returns how long the broker says that the login is good for.
func (c bareClient) logIn() time.Duration {
	c.t.Helper()
	c.ask(&kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
	req := &kmsg.SASLAuthenticateRequest{SASLAuthBytes: []byte("\x00alice\x00wonder")}
	answer, err := c.ask(req).Decode(req.Key(), req.Version)
	if err != nil {
		c.t.Fatal(err)
	}

	login := answer.(*kmsg.SASLAuthenticateResponse)
	if login.ErrorCode != 0 {
		c.t.Fatalf("alice is not let in: %+v", login)
	}
	return time.Duration(login.SessionLifetimeMillis) * time.Millisecond
}
