//go:build e2e && linux

package install

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testenv"
	"varve/internal/test/testwait"
)

// A newcomer has installed the package, is not root, and knows only the README.
type newcomer struct {
	*machine
	day string // the README's part with the commands
}

// does runs the commands in one row of the README, which have to print each of wanted.
func (n newcomer) does(what string, wanted ...string) string {
	n.t.Helper()
	began := time.Now()
	said := n.run("newcomer", row(n.t, n.day, what), wanted...)
	n.t.Logf("%s: %v", what, time.Since(began).Round(time.Millisecond))
	return said
}

// TestANewcomersDay goes through the README's table. Each step has two minutes: see patience.
func TestANewcomersDay(t *testing.T) {
	testenv.All(t)
	t.Parallel()
	need(t, deb.program)
	m := startMachine(t, packages(t))
	m.install(deb, newer)
	m.run("root", "useradd --create-home --user-group newcomer")
	n := newcomer{machine: m, day: section(t, "README.md", "A first day")}

	cluster := n.makeASecureCluster()
	n.findARecordByTime()
	n.setTheGroupBack()
	n.restoreTheTopic()
	n.seeWhyAPartitionIsUnderReplicated(cluster)
}

func (n newcomer) makeASecureCluster() *process {
	cluster := n.start("newcomer", row(n.t, n.day, "make a secure cluster"))
	cluster.await("ready kafka=")

	if _, err := n.try("newcomer", "varve topic list"); err == nil {
		n.t.Error("the cluster answers without a login")
	}
	n.does("log in")
	return cluster
}

// writeAnOldRecord plays an application that has written to the topic half an hour ago.
func (n newcomer) writeAnOldRecord() {
	then := time.Now().Add(-30 * time.Minute).UnixMilli()
	n.run("newcomer", fmt.Sprintf(`echo %d teapot | varve topic produce orders -f '%%d %%v\n'`, then))
}

func (n newcomer) findARecordByTime() {
	n.does("make a topic")
	n.writeAnOldRecord()
	n.does("write a record")

	if found := n.does("find records by time", "lamp"); strings.Contains(found, "teapot") {
		n.t.Errorf("the last minutes have the old record:\n%s", found)
	}
}

func (n newcomer) setTheGroupBack() {
	n.does("read as a group", "teapot")
	n.does("read as a group", "lamp")
	n.does("set the group back", "the offsets are set")
	n.does("read as a group", "teapot")
}

func (n newcomer) restoreTheTopic() {
	n.does("delete the topic")
	testwait.Until(n.t, patience, "the topic is gone", func() bool {
		_, err := n.try("newcomer", row(n.t, n.day, "find records by time"))
		return err != nil
	})

	// The group goes on where it was.
	n.does("restore it")
	n.awaitAllBrokers()
	n.does("read as a group", "lamp")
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

	// The rest of the row only says where the pid comes from.
	kill, _, _ := strings.Cut(row(n.t, n.day, "stop a broker"), "\n")
	n.run("newcomer", strings.Replace(kill, "PID", printed[1], 1))
	cluster.await("broker 3 ended")

	// The exit status of the command says that the cluster is not healthy.
	why := regexp.MustCompile(`(?s)orders.*under-replicated.*broker 3 is [^\n]*: start it`)
	must(n.t, testwait.Retry(patience, 200*time.Millisecond, func() error {
		said, err := n.try("newcomer", row(n.t, n.day, "see why a partition is under-replicated"))
		if err == nil || !why.MatchString(said) {
			return fmt.Errorf("the command does not say why:\n%s", said)
		}
		return nil
	}))
}
