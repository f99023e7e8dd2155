//go:build e2e && linux

package install

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// A newcomer is not root, and types the commands of one page after the other.
type newcomer struct {
	*machine
	*walkthrough
}

// TestREADMEAndTutorials runs every command of these pages in order, in one home directory, so that
// what a page leaves behind meets the next one.
func TestREADMEAndTutorials(t *testing.T) {
	t.Parallel()
	need(t, "git", "make")
	w := readWalkthrough(t, "README.md", "docs/tutorials/first-day.md", "docs/tutorials/history.md",
		"docs/tables.md")

	// The build needs the host's caches. CI runs make test itself, so here make only prints it.
	bin := t.TempDir()
	shell(t, t.TempDir(), strings.Replace(w.next("Quick start"), "REPOSITORY", `"$REPOSITORY"`, 1),
		"REPOSITORY="+testcluster.Root(t), "GOBIN="+bin, "MAKEFLAGS=n")
	shell(t, testcluster.Root(t), `testdata/clients/clients.sh install-tables
		cp -r "$(testdata/clients/clients.sh duckdb-home)/." "$BIN"`, "BIN="+bin)
	n := newcomer{startMachine(t, bin), w}
	n.run("root", `install varve duckdb /usr/local/bin; install -D varve /etc/skel/bin/varve; cp -r .duckdb /etc/skel
		useradd --create-home --user-group newcomer`)

	n.quickStart()
	n.firstDay()
	n.history()
	n.tables()
	if len(w.steps) > 0 {
		t.Errorf("these commands were not run: %q", w.steps)
	}
}

// does runs the next commands, which have to print each of wanted, and returns them.
func (n newcomer) does(heading string, wanted ...string) (commands string) {
	n.t.Helper()
	commands = n.next(heading)
	n.run("newcomer", commands, wanted...)
	return commands
}

// startDev runs the next command in the first terminal.
func (n newcomer) startDev(heading string) *process {
	dev := n.start("newcomer", "echo $$ >dev.pid; exec "+n.next(heading))
	dev.await("ready kafka=")
	return dev
}

func (n newcomer) interrupt(dev *process) {
	n.run("newcomer", "kill -INT $(cat dev.pid)")
	testwait.Until(n.t, patience, "varve dev has ended", dev.hasEnded)
}

func (n newcomer) quickStart() {
	dev := n.startDev("Quick start")
	n.does("Quick start", `"hello"`)
	n.does("Query it with SQL", "120835", "111279", "104662", "15.107") // counted in the CSV file
	n.interrupt(dev)
}

func (n newcomer) firstDay() {
	dev := n.startDev("Start a secure cluster")
	if _, err := n.try("newcomer", "varve topic list"); err == nil {
		n.t.Error("the cluster responds without a login")
	}
	n.does("Log in")
	n.does("Create a topic")

	// An application has written to the topic half an hour ago.
	then := time.Now().Add(-30 * time.Minute).UnixMilli()
	n.run("newcomer", fmt.Sprintf(`echo %d teapot | varve topic produce orders -f '%%d %%v\n'`, then))
	n.does("Write a record")
	find := n.next("Find records by time")
	if found := n.run("newcomer", find, "lamp"); strings.Contains(found, "teapot") {
		n.t.Errorf("the last minutes have the old record:\n%s", found)
	}

	read := n.does("Read as a group", "teapot")
	n.run("newcomer", read, "lamp")
	n.does("Rewind the group", "the offsets are set")
	n.run("newcomer", read, "teapot")

	n.does("Delete the topic")
	testwait.Until(n.t, patience, "the topic is gone", func() bool {
		_, err := n.try("newcomer", find)
		return err != nil
	})
	n.does("Restore it")
	n.awaitAllBrokers()
	n.run("newcomer", read, "lamp")

	n.seeWhyAPartitionIsUnderReplicated(dev)
	n.interrupt(dev)
	n.does("Clean up")
}

// awaitAllBrokers waits until they know what a command has written into Postgres. The creation of a
// topic is answered when all brokers know that topic, and so all earlier changes.
func (n newcomer) awaitAllBrokers() {
	n.run("newcomer", "varve topic create later; varve topic delete later")
}

var thirdBroker = regexp.MustCompile(`broker id=3 pid=(\d+)`)

func (n newcomer) seeWhyAPartitionIsUnderReplicated(cluster *process) {
	printed := thirdBroker.FindStringSubmatch(cluster.output())
	if printed == nil {
		n.t.Fatalf("no pid of broker 3 in:\n%s", cluster.output())
	}

	n.run("newcomer", strings.Replace(n.next("Stop a broker"), "PID", printed[1], 1))
	cluster.await("broker 3 ended")

	// The exit status of the command says that the cluster is not healthy.
	status := n.next("See what is wrong")
	why := regexp.MustCompile(`(?s)orders.*under-replicated.*broker 3 is [^\n]*: start it`)
	must(n.t, testwait.Retry(patience, 200*time.Millisecond, func() error {
		said, err := n.try("newcomer", status)
		if err == nil || !why.MatchString(said) {
			return fmt.Errorf("the command does not say why:\n%s", said)
		}
		return nil
	}))
}

func (n newcomer) history() {
	dev := n.startDev("Start a broker")
	n.does("Write three records")
	n.does("Fork before the mistake")
	n.awaitAllBrokers()
	if fork := n.run("newcomer", n.next("Fork before the mistake")); fork != "rent\nsalary\n" {
		n.t.Errorf("the fork has:\n%s", fork)
	}
	n.does("Remove too much", "0 to 2", "DeleteRecords")
	n.does("Bring the records back")
	n.awaitAllBrokers()
	n.does("Bring the records back", "rent\nsalary\nmistake\n")
	n.does("Verify the bucket", " 0 problems")
	n.interrupt(dev)
	n.does("Clean up")
}

func (n newcomer) tables() {
	dev := n.startDev("Start a broker")
	n.does("Enable a table", "price", "double")
	n.does("Query it", "lamp", "24.5")
	for _, want := range []string{"lamp", "[]"} {
		query := strings.TrimPrefix(strings.Trim(n.next("Query it"), "`"), "sql")
		n.run("newcomer", `duckdb -json -init varve.sql -c "`+query+`"`, want)
	}
	n.does("Latest values", "lamp", " 2 ")
	n.next("Debezium") // these two need a connector: see TestTableEqualsItsSource
	n.next("Debezium")
	n.does("Keys", " 512 ")
	n.interrupt(dev)
}
