package postgres_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"

	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// watched is a member whose outages can be seen.
type watched struct {
	*member
	log lockedBuffer
	reg *prometheus.Registry
}

func startWatched(t *testing.T, url string) *watched {
	t.Helper()
	w := &watched{reg: prometheus.NewRegistry()}
	w.member = startToldMember(t, url, newBroker(1).Registration, slog.New(slog.NewTextHandler(&w.log, nil)), w.reg)
	return w
}

// out reports whether the metric shows an outage.
func (w *watched) out(t *testing.T) bool {
	t.Helper()
	return metric(t, w.reg, "varve_metadata_outage") == 1
}

// metric returns the value of a gauge or counter.
func metric(t *testing.T, reg *prometheus.Registry, name string) float64 {
	t.Helper()
	families, err := reg.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			m := f.GetMetric()[0]
			return m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	t.Fatalf("no metric %s", name)
	return 0
}

// newRole makes a role that may use the tables of the database at owner and nothing else, with the
// password "secret", and returns its URL and name.
func newRole(t *testing.T, owner string) (url, name string) {
	t.Helper()
	u := parse(t, owner)
	name = "broker_of_" + u.Path[1:]
	testpg.Exec(t, owner, `CREATE ROLE `+name+` LOGIN PASSWORD 'secret'`)
	testpg.Exec(t, owner, `GRANT ALL ON ALL TABLES IN SCHEMA public TO `+name)
	return strings.Replace(owner, u.User.String(), name+":secret", 1), name
}

// Whatever keeps a running broker from Postgres is an outage, as long as it lasts, although the
// connection for heartbeats goes on: clients get the codes of an outage, metric and log show it,
// and the log tells the lasting cause.
func TestWhatKeepsABrokerFromPostgresIsAnOutage(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for _, c := range []struct{ name, keep, cause, release string }{
		{"a changed password", `ALTER ROLE ROLE_NAME PASSWORD 'other'`, "28P01",
			`ALTER ROLE ROLE_NAME PASSWORD 'secret'`},
		{"no right to connect", `REVOKE CONNECT ON DATABASE DATABASE_NAME FROM public`, "42501",
			`GRANT CONNECT ON DATABASE DATABASE_NAME TO public`},
		{"no right to the offsets", `REVOKE ALL ON grp_offset FROM ROLE_NAME`, "42501",
			`GRANT ALL ON grp_offset TO ROLE_NAME`},
		{"a table that is being restored", `ALTER TABLE grp_offset RENAME TO gone`, "42P01",
			`ALTER TABLE gone RENAME TO grp_offset`},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			owner := testpg.URL(t)
			url, role := newRole(t, owner)
			admin := connect(t, owner)
			watcher := openURL(t, owner)
			change := func(sql string) {
				exec(t, admin, strings.NewReplacer("ROLE_NAME", role, "DATABASE_NAME",
					parse(t, owner).Path[1:]).Replace(sql))
			}

			// Connections end soon, so that the change concerns new ones, too.
			w := startWatched(t, url+"&pool_max_conn_lifetime=100ms")
			use := func() error { _, err := w.store.FetchOffsets(t.Context(), "group", nil); return err }

			// On a busy machine one of so many logins can time out. That is an outage too, and passes.
			await(t, "a broker without an outage", func() bool { return use() == nil && !w.out(t) })

			w.store.DB().SetRelapse(time.Hour)
			change(c.keep)
			var away *postgres.UnavailableError
			await(t, "an error that clients retry", func() bool {
				err := use()
				return errors.As(err, &away) && errors.Is(err, kerr.CoordinatorNotAvailable)
			})

			await(t, "the metric", func() bool { _ = use(); return w.out(t) })
			await(t, "the lasting cause", func() bool {
				_ = use()
				_, still, _ := strings.Cut(w.log.String(), "still unavailable")
				return strings.Contains(still, c.cause)
			})
			await(t, "varve cluster status", func() bool {
				now, err := watcher.Sessions(t.Context())
				return err == nil && strings.Contains(now.Trouble[1], c.cause)
			})

			_, sinceCause, found := strings.Cut(w.log.String(), "SQLSTATE "+c.cause)
			if !found || strings.Contains(sinceCause, "is back") || w.node.Fenced() {
				t.Errorf("fenced %v, and the log says\n%s", w.node.Fenced(), w.log.String())
			}

			change(c.release)
			w.store.DB().SetRelapse(0)
			await(t, "the end", func() bool { return !w.out(t) })
			await(t, "its end in varve cluster status", func() bool {
				now, err := watcher.Sessions(t.Context())
				return err == nil && len(now.Trouble) == 0
			})
			if err := use(); err != nil {
				t.Error(err)
			}
		})
	}
}

// What a statement is told about its values is no outage: nobody would be helped by trying again.
func TestAnswersAreNoOutage(t *testing.T) {
	t.Parallel()
	s := open(t)
	b := newBroker(1)
	b.Rack = "a\x00b"
	_, err := s.Register(t.Context(), b.Registration)
	var away *postgres.UnavailableError
	if err == nil || errors.As(err, &away) || s.Trouble(t.Context()) != nil {
		t.Error(err)
	}
	impatient, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if _, err := s.FetchOffsets(impatient, "group", nil); err == nil || s.Trouble(t.Context()) != nil {
		t.Errorf("a client that does not wait: %v, %v", err, s.Trouble(t.Context()))
	}
}
