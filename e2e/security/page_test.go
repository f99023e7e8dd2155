//go:build e2e

package security

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
)

// A step is one of the section "Set up by hand" in docs/security.md.
type step struct {
	prose string   // in one line
	block []string // its commands or settings
}

// readSteps returns the steps as the page has them.
func readSteps(t *testing.T) []step {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(testcluster.Root(t), "docs/security.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Set up by hand\n")
	section, _, _ = strings.Cut(section, "\n## ")

	var all []step
	for _, text := range regexp.MustCompile(`(?m)^\d+\. `).Split(section, -1)[1:] {
		var s step
		for _, line := range strings.Split(text, "\n") {
			if code, isCode := strings.CutPrefix(line, "       "); isCode {
				s.block = append(s.block, code)
			} else {
				s.prose += strings.TrimSpace(line) + " "
			}
		}
		all = append(all, s)
	}
	if len(all) != 5 {
		t.Fatalf("the page has %d steps, and the test knows what to do with 5", len(all))
	}
	return all
}

// An operator follows the page on one machine, with two brokers.
type operator struct {
	newcomer                   // its path is also where it runs commands
	local    *strings.Replacer // puts its own hosts, paths and passwords for those of the page
}

// hosts are the names of the operator's brokers.
var hosts = []string{"localhost", "127.0.0.1"}

// TestSetUpByHand takes commands and settings from docs/security.md, and changes nothing in them but
// hosts, ports, paths and passwords. At the end alice writes to both brokers, and reads in her
// group.
func TestSetUpByHand(t *testing.T) {
	testenv.All(t)
	steps := readSteps(t)
	postgres := testpg.Server(t)
	f := &fortress{t: t, certs: filepath.Join(t.TempDir(), "certs"),
		safe: []string{testcluster.FreeAddress(t), testcluster.FreeAddress(t)}}
	o := newOperator(f, postgres.URL())

	for _, command := range steps[0].block {
		o.enter(command, "")
	}
	o.enter(steps[1].block[0], brokerPassword+"\n")
	o.enter(steps[1].block[1], adminPassword+"\n")

	options := []testcluster.ClusterOption{testcluster.Postgres(postgres)}
	for i, address := range f.safe {
		options = append(options, o.settings(steps[2].block, i+1, address)...)
	}
	f.Cluster = testcluster.StartCluster(t, t.TempDir(), len(f.safe), options...)

	o.write("client.properties", o.local.Replace(strings.Join(steps[3].block, "\n")), 0o600)
	_, flags, _ := strings.Cut(steps[4].prose, "Each command also needs `")
	flags, _, _ = strings.Cut(flags, "`")
	for _, command := range steps[4].block {
		o.enter(command+" "+flags, alicePassword+"\n")
	}
	f.checkAlice()
}

// newOperator returns one who has varve.
func newOperator(f *fortress, postgres string) *operator {
	_, port, _ := net.SplitHostPort(f.safe[0])
	o := &operator{newcomer: newcomer{t: f.t, path: f.t.TempDir()}, local: strings.NewReplacer(
		"/etc/varve/certs", f.certs,
		"postgres://varve@db/varve", "'"+postgres+"'",
		"broker-1.example.com:9092", hosts[0]+":"+port,
		"broker-1.example.com", hosts[0], "10.0.0.1", "127.0.0.1",
		"broker-2.example.com", hosts[1], "10.0.0.2", "::1",
		`"broker" password="…"`, fmt.Sprintf(`"broker" password=%q`, brokerPassword),
		`"admin" password="…"`, fmt.Sprintf(`"admin" password=%q`, adminPassword))}

	o.write("varve", "#!/bin/sh\nexec "+testcluster.Binary(f.t)+` "$@"`+"\n", 0o755)
	return o
}

// write makes a file where the operator runs commands.
func (o *operator) write(name, text string, mode os.FileMode) {
	o.t.Helper()
	if err := os.WriteFile(filepath.Join(o.path, name), []byte(text), mode); err != nil {
		o.t.Fatal(err)
	}
}

// enter runs a command of the page in a shell.
func (o *operator) enter(command, input string) {
	o.t.Helper()
	o.must(input, "sh", "-ec", `cd "$0"; `+o.local.Replace(command), o.path)
}

// settings turns those that the page shows for the first broker into those of the broker at an
// address on loopback.
func (o *operator) settings(lines []string, id int, address string) []testcluster.ClusterOption {
	_, port, _ := net.SplitHostPort(address)
	own := strings.NewReplacer("://:9092", "://"+address, ":9092", ":"+port, "broker-1.example.com", hosts[id-1])

	var all []testcluster.ClusterOption
	for _, line := range lines {
		name, value, _ := strings.Cut(o.local.Replace(own.Replace(line)), "=")
		all = append(all, testcluster.SetBroker(id, name, value))
	}
	return all
}

// checkAlice has alice do what the page has allowed her. Her record is acknowledged when the
// brokers have logged in to each other, and both have it.
func (f *fortress) checkAlice() {
	ctx, cancel := context.WithTimeout(f.t.Context(), 2*time.Minute)
	defer cancel()
	if _, err := kadm.NewClient(f.client("admin", adminPassword)).CreateTopic(ctx, 1, 2,
		map[string]*string{"min.insync.replicas": new("2")}, "orders.eu"); err != nil {
		f.t.Fatal(err)
	}

	alice := f.client("alice", alicePassword, kgo.ConsumeTopics("orders.eu"), kgo.ConsumerGroup("alice"),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err := alice.ProduceSync(ctx, &kgo.Record{Topic: "orders.eu"}).FirstErr(); err != nil {
		f.t.Fatalf("alice writes: %v", err)
	}
	if err := alice.PollFetches(ctx).Err(); err != nil {
		f.t.Fatalf("alice reads: %v", err)
	}
}
