//go:build e2e && linux

package install

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"testing"

	"varve/internal/test/testenv"
)

// TestASecureCluster follows docs/security.md on three machines, of which the first has Postgres. They share /mnt
// read-only, so the test stands in for ssh, and for a shared file system in place of S3.
func TestASecureCluster(t *testing.T) {
	testenv.All(t)
	need(t, "dpkg", "kcat")
	bucket := t.TempDir()
	must(t, os.Chmod(bucket, 0o777))
	var machines []*machine
	for i := range 3 {
		m := startMachine(t, packages(t), bucket)
		m.standInForSystemd()
		m.install(deb, newer)
		m.run("root", `for i in 1 2 3; do echo "10.0.0.$i b$i.example.com"; done >>/etc/hosts`)
		machines = append(machines, m)
		m.joinNetwork(machines[0], i+1)
	}
	first := machines[0]
	first.startPostgres("-h 10.0.0.1")
	first.run("postgres", `echo 'host all all 10.0.0.0/24 scram-sha-256' >>/run/database/pg_hba.conf
psql -c "CREATE USER varve PASSWORD 'secret'" -c 'CREATE DATABASE varve OWNER varve' -c 'SELECT pg_reload_conf()'`)

	manual := readWalkthrough(t, "docs/security.md")
	const heading = "Set up a secure cluster"
	first.run("root", "cd; POSTGRES=postgres://varve:secret@10.0.0.1/varve BUCKET=file:///dev/shared\n"+
		manual.next(heading))
	onEachHost := manual.next(heading)
	for i, m := range machines {
		files := first.run("root", fmt.Sprintf("tar -cC ~/prod/hosts/b%d.example.com . | base64 -w0", i+1))
		m.run("root", "cd $(mktemp -d); echo "+files+" | base64 -d | tar -x\n"+onEachHost)
		m.startService(deb.unitFile()).await("ready kafka=")
	}
	first.run("root", "cd\n"+manual.next(heading), "hello")
	first.run("root", "varve topic describe orders -p; varve registry subject list; varve tier cost")

	if out, err := machines[1].try("root", "kcat -b b1.example.com -L -m 2"); err == nil {
		t.Errorf("a client gets in without a login:\n%s", out)
	}
	first.run("root", "cd; varve cluster init prod b4.example.com=west; cat prod/hosts/b4*/varve.yaml; "+
		"varve topic list", "broker.rack: west", "orders")
}

// joinNetwork gives m the address 10.0.0.n, at a bridge on hub.
func (m *machine) joinNetwork(hub *machine, n int) {
	if m == hub {
		m.run("root", "ip link add lan type bridge")
	} else {
		port := fmt.Sprint("port", n)
		must(m.t, exec.Command("nsenter", "--net", "--target", strconv.Itoa(hub.pid), "ip", "link", "add", port, "up",
			"master", "lan", "type", "veth", "peer", "name", "lan", "netns", strconv.Itoa(m.pid)).Run())
	}
	m.run("root", fmt.Sprintf("ip address add 10.0.0.%d/24 dev lan; ip link set lan up", n))
}
