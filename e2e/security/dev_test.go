//go:build e2e

package security

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

// A newcomer copies what `varve dev --secure` prints.
type newcomer struct {
	t    *testing.T
	dev  *testcluster.Broker
	path string // directory of commands that the printed lines call
}

// paragraph returns the printed lines below a heading.
func (n *newcomer) paragraph(heading string) string {
	n.t.Helper()
	var text string
	testcluster.Eventually(n.t, 10*time.Second, func() error {
		// The broker's log comes between the lines.
		printed := slices.DeleteFunc(strings.Split(n.dev.LogText(n.t), "\n"), func(line string) bool {
			return strings.HasPrefix(line, "{")
		})
		_, rest, begun := strings.Cut(strings.Join(printed, "\n"), "\n"+heading+"\n")
		if !begun || !strings.Contains(rest, "AsSha512Mechanism") { // the last of all lines
			return fmt.Errorf("nothing is printed for %q", heading)
		}
		text, _, _ = strings.Cut(rest, "\n\n")
		return nil
	})
	return text
}

// run has a program take a text, and returns what it prints.
func (n *newcomer) run(input string, program ...string) (string, error) {
	n.t.Helper()
	cmd := exec.CommandContext(n.t.Context(), program[0], program[1:]...)
	cmd.Dir = testcluster.Root(n.t)
	cmd.Env = append(os.Environ(), "PATH="+n.path+":"+os.Getenv("PATH"), "PYTHONPATH="+pythonClients(n.t))
	cmd.Stdin = strings.NewReader(input)
	var failures strings.Builder
	cmd.Stderr = &failures
	out, err := cmd.Output()
	if err != nil {
		err = errors.Join(err, errors.New(failures.String()))
	}
	return string(out), err
}

// must is run for what has to work.
func (n *newcomer) must(input string, program ...string) string {
	n.t.Helper()
	out, err := n.run(input, program...)
	if err != nil {
		n.t.Fatalf("%v: %v", program, err)
	}
	return out
}

// pythonClients returns where testdata/clients/clients.sh installs Python's packages.
func pythonClients(t *testing.T) string {
	cache := os.Getenv("VARVE_CLIENTS")
	if cache == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			t.Fatal(err)
		}
		cache = filepath.Join(home, ".cache/varve-clients")
	}
	return filepath.Join(cache, "python")
}

// goProgram is where the printed Go lines are copied to.
const goProgram = `package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
%s
	if err != nil {
		panic(err)
	}
	record := &kgo.Record{Topic: "alice.first", Value: []byte("from Go")}
	if err := client.ProduceSync(context.Background(), record).FirstErr(); err != nil {
		panic(err)
	}
}
`

// TestDevSecure: each client works with the lines that are printed for it, and alice has nothing
// but what is hers. Another start keeps passwords and certificates.
func TestDevSecure(t *testing.T) {
	testenv.All(t)
	data := t.TempDir()
	path := t.TempDir()
	n := &newcomer{t: t, path: path,
		dev: testcluster.StartDev(t, data, "--secure", "--brokers", "3", "--topic", "alice.first", "--topic", "others")}
	tool := "#!/bin/sh\nexec " + testcluster.KafkaScript(t) + ` run org.apache.kafka.tools.ConsoleProducer "$@"` + "\n"
	if err := os.WriteFile(filepath.Join(path, "kafka-console-producer.sh"), []byte(tool), 0o755); err != nil {
		t.Fatal(err)
	}

	kcat := n.paragraph("# kcat")
	n.must("", "sh", "-ec", kcat)
	n.must("from Java\n", "sh", "-ec", n.paragraph("# Java"))
	n.must(n.paragraph("# Python"), "python3", "-")
	program := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(program, []byte(fmt.Sprintf(goProgram, n.paragraph("// Go"))), 0o600); err != nil {
		t.Fatal(err)
	}
	n.must("", "go", "run", program)

	write, read, _ := strings.Cut(kcat, "\n")
	records := strings.Fields(n.must("", "sh", "-ec", strings.ReplaceAll(read, "-C", "-C -f '%s,'")))
	if got := strings.Join(records, " "); got != "hello,from Java,hello,from Go," {
		t.Errorf("the clients wrote %q", got)
	}
	if _, err := n.run("", "sh", "-ec", strings.ReplaceAll(write, "alice.first", "others")); err == nil ||
		!strings.Contains(err.Error(), "Topic authorization failed") {
		t.Errorf("alice writes to a topic that is not hers: %v", err)
	}
	n.must("", "sh", "-ec", strings.NewReplacer("alice.first", "others", "/alice/", "/admin/").Replace(write))

	status := []string{testcluster.Binary(t), "cluster", "status", "--bootstrap", n.dev.Addr}
	if _, err := n.run("", status...); err == nil || !strings.Contains(err.Error(), "--command-config") {
		t.Errorf("who does not log in reads about the cluster: %v", err)
	}
	n.must("", append(status, "--command-config", filepath.Join(data, "data/secure/admin/client.properties"))...)

	n.dev.Stop(t)
	before := kept(t, data)
	addresses := n.dev.Addr
	n.dev = testcluster.StartDev(t, data, "--secure")
	if after := kept(t, data); before != after {
		t.Errorf("another start has other secrets: %s, before %s", after, before)
	}
	n.must("", "sh", "-ec", strings.ReplaceAll(kcat, addresses, n.dev.Addr))
}

// kept returns the certificates and passwords, which nobody but their owner may read.
func kept(t *testing.T, data string) string {
	t.Helper()
	var all strings.Builder
	for _, name := range []string{"ca.pem", "ca.key", "127.0.0.1.pem", "alice/password", "alice/kcat.conf",
		"alice/client.properties", "admin/password", "broker/password"} {
		path := filepath.Join(data, "data/secure", name)
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode().Perm() != 0o600 {
			t.Errorf("%s has the mode %v", name, info.Mode())
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}
