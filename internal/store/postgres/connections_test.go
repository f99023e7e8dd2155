package postgres_test

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

func parse(t *testing.T, text string) *url.URL {
	t.Helper()
	u, err := url.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return u
}

// In a planned switchover the server that was the primary goes on accepting connections, and is the
// first that the URL names: a broker goes to the one that takes writes now.
func TestSwitchover(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	old := parse(t, testpg.Server(t).URL())
	next := parse(t, testpg.Server(t).URL())
	password, _ := old.User.Password()
	testpg.Exec(t, next.String(), `ALTER ROLE current_user PASSWORD '`+password+`'`)
	next.User = old.User
	both := strings.Replace(old.String(), old.Host, old.Host+","+next.Host, 1)
	b := newBroker(1)
	standby := openURL(t, next.String())
	b.join(t, standby)
	s := openURL(t, both)
	b.join(t, s) // with the same epoch, as if it had been replicated

	testpg.Exec(t, old.String(), `ALTER SYSTEM SET default_transaction_read_only = on`)
	testpg.Exec(t, old.String(), `SELECT pg_reload_conf()`)
	until := sessionEnd(t, standby, 1)
	await(t, "a heartbeat there", func() bool {
		_, err := s.Heartbeat(t.Context(), 1, b.epoch, int64(b.epoch), time.Hour)
		return err == nil && sessionEnd(t, standby, 1).After(until)
	})
}

// Others have taken all connections that Postgres has room for: a broker keeps the one for its
// heartbeats, however short its connections last by the URL.
func TestTheConnectionForHeartbeatsStays(t *testing.T) {
	t.Parallel()
	const lifetime = time.Second
	u := parse(t, testpg.URL(t))
	s := openURL(t, u.String()+"&pool_max_conn_lifetime="+lifetime.String())
	b := newBroker(1).join(t, s)
	joined := time.Now()
	database := u.Path[1:]
	u.Path = "/postgres"
	testpg.Exec(t, u.String(), `ALTER DATABASE `+database+` ALLOW_CONNECTIONS false`)
	await(t, "the end of a connection's time", func() bool { return time.Since(joined) > lifetime })
	b.beat(t, s, time.Minute)
}
