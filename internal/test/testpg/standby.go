package testpg

import (
	"fmt"
	"net/url"
	"path/filepath"

	"varve/internal/cli/pgserver"
)

// Standby starts a standby, which follows the server and answers queries. The server is restarted
// for that. The standby has the application_name standby, for synchronous_standby_names.
func (p *Private) Standby() *Private {
	p.t.Helper()
	standby := &Private{t: p.t, opt: pgserver.Options{Dir: p.t.TempDir(), NoSync: true, Binaries: p.opt.Binaries}}

	// Postgres must not write to its files while they are copied.
	p.Stop()
	p.run("cp", "-a", filepath.Join(p.opt.Dir, "data"), filepath.Join(p.opt.Dir, "password"), standby.opt.Dir)
	p.Start()

	primary, err := url.Parse(p.URL())
	if err != nil {
		p.t.Fatal(err)
	}

	password, _ := primary.User.Password()
	source := fmt.Sprintf("primary_conninfo = 'host=%s port=%s user=%s password=%s application_name=standby'",
		primary.Hostname(), primary.Port(), primary.User.Username(), password)

	// A file standby.signal makes Postgres a standby. Its content does not matter.
	p.run("sh", "-c", `echo "$1" >> "$0/postgresql.auto.conf" && cp -a "$0/PG_VERSION" "$0/standby.signal"`,
		filepath.Join(standby.opt.Dir, "data"), source)

	p.t.Cleanup(standby.Stop)
	standby.Start()
	return standby
}

// Promote makes a standby the primary.
func (p *Private) Promote() {
	p.t.Helper()
	Exec(p.t, p.URL(), `SELECT pg_promote()`)
}
