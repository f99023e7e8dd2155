package membership_test

import (
	"net/url"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// TestTheOldPrimaryIsRefused: a standby has taken over, and nobody has stopped the old primary. A
// broker that reaches that one again goes on with what it knew, until the new primary is back.
func TestTheOldPrimaryIsRefused(t *testing.T) {
	testenv.CI(t)
	old := testpg.Server(t)
	standby := old.Standby()
	m := (&cluster{t: t, url: old.URL()}).start(1)
	await(t, "the standby knows the broker", func() bool {
		return testpg.Count(t, standby.URL(), `SELECT count(*) FROM broker WHERE NOT fenced`) == 1
	})

	left := m.publisher.Image().History.ID
	standby.Promote()
	m.turnTo(t, standby)
	await(t, "the standby's history", func() bool { return m.publisher.Image().History.ID != left })
	agreed := m.publisher.Image().History.ID

	m.turnTo(t, old)
	await(t, "the refusal", func() bool {
		err := m.publisher.Refresh(t.Context())
		return err != nil && strings.Contains(err.Error(), "the metadata database that the brokers have left")
	})
	if history := m.publisher.Image().History.ID; !m.publisher.Refused() || history != agreed {
		t.Errorf("alarm: %v; the broker follows history %s, not %s", m.publisher.Refused(), history, agreed)
	}

	m.turnTo(t, standby)
	await(t, "the end of the alarm", func() bool { return !m.publisher.Refused() })
}

// turnTo ends the member's connections to Postgres, and has the next ones reach pg.
func (m *member) turnTo(t *testing.T, pg *testpg.Private) {
	t.Helper()
	u, err := url.Parse(pg.URL())
	if err != nil {
		t.Fatal(err)
	}
	m.link.Forward(u.Host)
	m.link.Cut(testcluster.Refused)
	m.link.Heal()
}
