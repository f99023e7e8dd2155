//go:build e2e

package upgrade

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"varve/internal/config/feature"
	"varve/internal/test/testpg"
)

// A database is set up as the manual of a release says, with the fewest permissions that it allows.
type database struct {
	server         *testpg.Private
	owner, brokers string // URLs
	grants         string // SQL of the manual; empty if it knows only one role
}

var grantsBlock = regexp.MustCompile("(?s)```sql\n(GRANT USAGE.*?)```")

func newDatabase(t *testing.T, r release) *database {
	t.Helper()
	d := &database{server: testpg.Server(t)}
	d.owner = d.addRole(t, "deployer")
	d.brokers = d.owner
	if r.level > feature.Initial {
		d.brokers = d.addRole(t, "brokers")
		// On this server, the manual's name for the owner is that of the superuser.
		d.grants = strings.ReplaceAll(grantsBlock.FindStringSubmatch(r.file(t, "docs/postgres.md"))[1],
			"ROLE varve", "ROLE deployer")
	}
	return d
}

// addRole creates a role, and returns its URL.
func (d *database) addRole(t *testing.T, name string) string {
	t.Helper()
	testpg.Exec(t, d.server.URL(), "CREATE ROLE "+name+" LOGIN PASSWORD 'secret'")
	u, err := url.Parse(d.server.URL())
	if err != nil {
		t.Fatal(err)
	}
	u.User, u.Path = url.UserPassword(name, "secret"), "/deployed"
	return u.String()
}

// recreate replaces the database by an empty one.
func (d *database) recreate(t *testing.T) {
	t.Helper()
	testpg.Exec(t, d.server.URL(), "DROP DATABASE IF EXISTS deployed WITH (FORCE)")
	testpg.Exec(t, d.server.URL(), "CREATE DATABASE deployed OWNER deployer")
}

// grant gives the brokers their permissions on the tables that the owner has created.
func (d *database) grant(t *testing.T) {
	t.Helper()
	testpg.Exec(t, d.owner, d.grants)
}
