//go:build e2e && linux

package container

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// importStandIns gives the engine an image under each public name that deploy/ has. A name that is
// changed there has to be changed here: the engine cannot pull it.
func (e *engine) importStandIns() {
	e.importImage("busybox:1.37", e.busyboxRoot(), `CMD ["sh"]`)
	e.importS3()
	e.importGo()
	e.importPostgres()
}

// importImage makes an image of a directory. changes are lines of a Dockerfile.
func (e *engine) importImage(name, root string, changes ...string) {
	e.t.Helper()
	e.must("mkdir", "-p", "-m", "1777", filepath.Join(root, "tmp"))
	e.must("tar", "-C", root, "-cf", root+".tar", ".")

	words := []string{"docker", "import"}
	for _, change := range changes {
		words = append(words, "--change", change)
	}
	e.must(append(words, root+".tar", name)...)
}

// emptyRoot returns a new directory that every user of a container may read.
func (e *engine) emptyRoot() string {
	root := filepath.Join(e.t.TempDir(), "root")
	e.must("mkdir", "-m", "755", root)
	return root
}

// busyboxRoot returns a directory with Debian's static BusyBox and its commands.
func (e *engine) busyboxRoot() string {
	root := e.emptyRoot()
	for command := range strings.FieldsSeq(e.must("busybox", "--list")) {
		if command != "busybox" {
			link(e.t, "busybox", filepath.Join(root, "bin", command))
		}
	}
	e.must("cp", e.must("which", "busybox"), filepath.Join(root, "bin"))
	return root
}

// debianRoot returns a directory that is a Debian once it has borrowed this machine's /usr.
func (e *engine) debianRoot() string {
	root := e.emptyRoot()
	for _, dir := range []string{"bin", "sbin", "lib", "lib64"} {
		link(e.t, "usr/"+dir, filepath.Join(root, dir))
	}
	return root
}

// importS3 imports the real server, which tools.sh has built. The public image has BusyBox, too.
func (e *engine) importS3() {
	root := e.busyboxRoot()
	e.must("cp", tool("bin/versitygw"), filepath.Join(root, "bin"))
	e.importImage("versity/versitygw:v1.8.0", root, `ENTRYPOINT ["versitygw"]`)
}

// importGo imports this machine's Go. It shares both caches with the machine, so that a build
// compiles only what is new.
func (e *engine) importGo() {
	out, err := exec.Command("go", "env", "GOROOT", "GOMODCACHE", "GOCACHE").Output()
	if err != nil {
		e.t.Fatal(err)
	}
	dirs := strings.Fields(string(out))

	root := e.debianRoot()
	e.must("install", "-D", "-m", "644", certificates, filepath.Join(root, certificates))
	e.importImage("golang:1.27", root,
		fmt.Sprintf(`ENV %s="/usr:ro %s:ro %s:ro %s:rw"`, lendVariable, dirs[0], dirs[1], dirs[2]),
		fmt.Sprintf("ENV PATH=%s/bin:/usr/bin GOMODCACHE=%s GOCACHE=%s GOPROXY=off", dirs[0], dirs[1], dirs[2]))
}

const certificates = "/etc/ssl/certs/ca-certificates.crt"

// postgresEntry does what the public image does with its variables, at the first start. As there, a
// first server makes the database, and listens on the Unix socket alone.
const postgresEntry = `#!/bin/sh
set -eu
if [ "$(id -u)" = 0 ]; then
  install -d -o postgres -m 700 "$PGDATA" /var/run/postgresql
  exec setpriv --reuid postgres --regid 999 --clear-groups "$0"
fi
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  echo "$POSTGRES_PASSWORD" > /var/run/postgresql/password
  initdb --no-sync --username "$POSTGRES_USER" --pwfile /var/run/postgresql/password $POSTGRES_INITDB_ARGS
  echo 'host all all all scram-sha-256' >> "$PGDATA/pg_hba.conf"
  pg_ctl start -o "-c listen_addresses=''"
  createdb --username "$POSTGRES_USER" "$POSTGRES_DB"
  pg_ctl stop
fi
exec postgres -c 'listen_addresses=*'
`

// importPostgres imports the Postgres of Debian's package, whatever its version is.
func (e *engine) importPostgres() {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(found) == 0 {
		e.t.Fatal("this test needs Debian's package postgresql")
	}

	root := e.debianRoot()
	write(e.t, filepath.Join(root, "entry"), postgresEntry)
	write(e.t, filepath.Join(root, "etc/passwd"), "root:x:0:0::/:/bin/sh\npostgres:x:999:999::/:/bin/sh\n"+
		"nobody:x:65534:65534::/:/bin/false\n")
	if err := os.MkdirAll(filepath.Join(root, "var/run"), 0o755); err != nil {
		e.t.Fatal(err)
	}

	// The target dev adds its program to /usr/local, which a mount of all /usr would hide.
	var borrowed []string
	for _, dir := range []string{"bin", "lib", "lib64", "share"} {
		if _, err := os.Stat("/usr/" + dir); err == nil {
			borrowed = append(borrowed, "/usr/"+dir+":ro")
		}
	}
	e.importImage("postgres:17", root, `ENTRYPOINT ["/entry"]`,
		fmt.Sprintf("ENV %s=%q PATH=/usr/local/bin:%s:/usr/bin PGDATA=/var/lib/postgresql/data", lendVariable,
			strings.Join(borrowed, " "), filepath.Dir(found[0])))
}
