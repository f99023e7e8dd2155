//go:build e2e

package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
)

// pageMoment is the moment that the commands of the page name.
const pageMoment = "2026-12-20T14:29:00Z"

// An operator types the commands of the manual, beside a cluster of one broker.
type operator struct {
	*testcluster.Cluster
	t      *testing.T
	ctx    context.Context
	home   string              // where commands run: it has varve and varve.yaml
	unread map[string][]string // commands of the page that the test has not taken yet, by heading
	moment time.Time           // stands for pageMoment
}

func newOperator(t *testing.T) *operator {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*patience)
	t.Cleanup(cancel)
	o := &operator{t: t, ctx: ctx, home: t.TempDir(), unread: readCommands(t)}
	o.Cluster = testcluster.StartCluster(t, t.TempDir(), 1, testcluster.Set("varve.backup.interval.ms", "200"),
		testcluster.Set("remote.log.manager.task.interval.ms", "100"),
		testcluster.Disable("varve.tail.interval.ms", "the stories need records that the bucket lacks"))

	// The page gives the commands the configuration of a broker, as YAML.
	properties, err := os.ReadFile(filepath.Join(o.Dir, "broker-1", "varve.properties"))
	o.must(err)
	var yaml []byte
	for line := range strings.Lines(string(properties)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		yaml = fmt.Appendf(yaml, "%s: %q\n", name, value)
	}
	o.must(os.WriteFile(filepath.Join(o.home, "varve.yaml"), yaml, 0o600))
	o.must(os.Symlink(testcluster.Binary(t), filepath.Join(o.home, "varve")))
	return o
}

// readCommands returns the commands in the blocks of the pages on history, by heading.
func readCommands(t *testing.T) map[string][]string {
	t.Helper()
	var page []byte
	for _, name := range []string{"disaster-recovery.md", "clone.md", "undo.md",
		"erasure.md", "verification.md"} {
		text, err := os.ReadFile(filepath.Join(testcluster.Root(t), "docs", name))
		if err != nil {
			t.Fatal(err)
		}
		page = append(page, text...)
	}

	all := map[string][]string{}
	heading := ""
	for line := range strings.Lines(string(page)) {
		text := strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(line, "#"):
			heading = strings.TrimLeft(text, "# ")
		case strings.HasPrefix(line, "    ") && strings.HasPrefix(text, "varve "):
			all[heading] = append(all[heading], withConfig(text))
		}
	}
	return all
}

// withConfig returns a command of the page without its comment, and with the broker's
// configuration. Without that, it would ask whatever listens at the ports of `varve dev`.
func withConfig(line string) string {
	command, _, _ := strings.Cut(line, "#")
	if strings.Contains(command, "--config varve.yaml") {
		return command
	}
	return command + " --config varve.yaml"
}

// commands returns the n commands under a heading.
func (o *operator) commands(heading string, n int) []string {
	o.t.Helper()
	found := o.unread[heading]
	if len(found) != n {
		o.t.Fatalf("the page has %d commands under %q, and the test knows what to do with %d", len(found), heading, n)
	}
	delete(o.unread, heading)
	return found
}

// try runs a command in a shell. It has to succeed and to print all of texts, in which one space
// stands for any number of them.
func (o *operator) try(command string, texts ...string) error {
	command = strings.ReplaceAll(command, pageMoment, o.moment.UTC().Format(time.RFC3339Nano))
	shell := exec.CommandContext(o.ctx, "sh", "-ec", `PATH="$0:$PATH"; exec `+command, o.home)
	shell.Dir = o.home
	said, err := shell.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s: %w\n%s", command, err, said)
	}

	words := strings.Join(strings.Fields(string(said)), " ")
	for _, text := range texts {
		if !strings.Contains(words, text) {
			return fmt.Errorf("%s does not say %q:\n%s", command, text, said)
		}
	}
	return nil
}

// enter is try that fails the test. The story goes on if the command has only said something else.
func (o *operator) enter(command string, texts ...string) {
	o.t.Helper()
	err := o.try(command, texts...)
	if _, failed := errors.AsType[*exec.ExitError](err); failed {
		o.t.Fatal(err)
	}
	if err != nil {
		o.t.Error(err)
	}
}

func (o *operator) must(err error) {
	o.t.Helper()
	if err != nil {
		o.t.Fatal(err)
	}
}
