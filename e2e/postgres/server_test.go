//go:build e2e

package postgres

import (
	"fmt"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"varve/internal/test/testcluster"
	"varve/internal/test/testpg"
)

// The versions of Postgres, by their major numbers.
const (
	oldest = "13"
	newest = "18"
)

// password has what a URL has to encode.
const password = "p@ss/w#r?d%1:x y"

// A server is a Postgres with a database and the role that owns it, which is no superuser: as an
// administrator gives it to whoever runs Varve.
type server struct {
	*testpg.Private
	t     *testing.T
	admin string   // URL of the database for a superuser
	url   *url.URL // of the database, as brokers get it
}

// startServer starts that version. how is what CREATE DATABASE is told beside the name.
func startServer(t *testing.T, major, how string) *server {
	t.Helper()
	script := filepath.Join(testcluster.Root(t), "testdata", "postgres", "postgres.sh")
	programs, err := exec.CommandContext(t.Context(), script, "programs", major).Output()
	if err != nil {
		t.Fatalf("%s install: %v", script, err)
	}
	s := &server{Private: testpg.ServerOf(t, strings.TrimSpace(string(programs))), t: t}

	s.sql(s.URL(), `CREATE ROLE streams LOGIN PASSWORD '`+password+`'`)
	s.sql(s.URL(), `CREATE DATABASE streams OWNER streams TEMPLATE template0 `+how)
	s.url, err = url.Parse(s.URL())
	if err != nil {
		t.Fatal(err)
	}
	s.url.Path = "/streams"
	s.admin = s.url.String()
	s.url.User = url.UserPassword("streams", password)
	return s
}

// sql runs a statement in the database at a URL.
func (s *server) sql(url, statement string) {
	s.t.Helper()
	testpg.Exec(s.t, url, statement)
}

// setForRole gives the brokers' role settings, as for other applications.
func (s *server) setForRole(settings map[string]string) {
	s.t.Helper()
	for name, value := range settings {
		s.sql(s.admin, fmt.Sprintf(`ALTER ROLE streams SET %s = '%s'`, name, value))
	}
}

// add adds a parameter to the brokers' URL.
func (s *server) add(name, value string) {
	parameters := s.url.Query()
	parameters.Set(name, value)
	s.url.RawQuery = strings.ReplaceAll(parameters.Encode(), "+", "%20")
}
