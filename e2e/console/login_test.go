//go:build e2e

package console

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"varve/internal/test/testcluster"
	"varve/internal/test/testwait"
)

// An office is a broker with logins and ACLs, and an administrator's terminal.
type office struct {
	*browser
	secrets  string // the directory with the certificate and the passwords
	profiles string // the administrator's file
}

func openOffice(t *testing.T) *office {
	dir := t.TempDir()
	broker := testcluster.StartDev(t, dir, "--secure", "--topic", "alice.orders", "--topic", "salaries")
	o := &office{browser: startBrowser(t), secrets: filepath.Join(dir, "data", "secure"),
		profiles: filepath.Join(dir, "profiles.yaml")}
	o.root = "http://" + broker.HTTP + "/console/"

	// The address comes after the ready line, so the log may lack it when StartDev returns.
	testwait.Until(t, patience, "varve dev prints the console's address", func() bool {
		return strings.Contains(broker.LogText(t), "console: "+o.root)
	})

	o.varve("profile", "create", "office", "-s", "brokers="+broker.Addr, "-s", "admin.url=http://"+broker.HTTP,
		"-s", "tls.ca="+filepath.Join(o.secrets, "ca.pem"), "-s", "user=admin", "-s", "pass.file="+o.password("admin"))
	return o
}

// password returns the file with a user's password.
func (o *office) password(user string) string { return filepath.Join(o.secrets, user, "password") }

// varve runs a command with the administrator's profile.
func (o *office) varve(args ...string) {
	o.t.Helper()
	cmd := exec.CommandContext(o.t.Context(), testcluster.Binary(o.t), args...)
	cmd.Env = []string{"VARVE_PROFILES_FILE=" + o.profiles}
	if said, err := cmd.CombinedOutput(); err != nil {
		o.t.Fatalf("varve %q: %v\n%s", args, err, said)
	}
}

// logIn fills in the form that is open.
func (o *office) logIn(user string) {
	o.t.Helper()
	password, err := os.ReadFile(o.password(user))
	if err != nil {
		o.t.Fatal(err)
	}
	o.fill("[name=user]", user)
	o.fill("[name=password]", string(password))
	o.follow(chromedp.KeyEvent(kb.Enter))
}

// TestAPersonLogsIn: a user with few rights follows a link that a colleague has sent. Then an
// administrator looks at who may do what, and undoes a deletion.
func TestAPersonLogsIn(t *testing.T) {
	o := openOffice(t)
	o.followALinkAsAlice()
	o.lookAtSecurityAsAdmin()
	o.restoreADeletedTopic()

	o.open("nothing")
	o.see("#problem", "There is no such page")
	o.awaitComplaint("status of 404")
	o.look("not-found")
	o.checkThatInlineScriptsAreBlocked()
}

func (o *office) followALinkAsAlice() {
	o.open("topics?q=s")
	o.look("login")
	o.logIn("alice")
	o.see("table", "alice.orders")
	if strings.Contains(o.text("main"), "salaries") {
		o.t.Error("alice sees a topic that she may not describe")
	}
	o.look("logged-in")

	o.click(`header a[href$="/security"]`)
	o.see("#problem", "User:alice lacks the right DESCRIBE on the cluster")
	o.awaitComplaint("status of 403")
	o.look("not-allowed")

	o.click(".who button")
	o.open("security")
	o.see("h1", "Log in")
}

func (o *office) lookAtSecurityAsAdmin() {
	o.varve("security", "quota", "alter", "--name", "user=alice", "--add", "producer_byte_rate=1000000")
	o.varve("security", "quota", "alter", "--name", "client-id=<b>bold</b>", "--add", "request_percentage=12.5")

	o.logIn("admin")
	o.see("table", "alice")
	o.see("table", "SCRAM-SHA-512")
	o.look("users")

	o.click(`.tabs a[href$="acls"]`)
	o.see("table", "User:alice")
	o.see("table", "topic, prefixed")
	o.look("acls-in-force")

	o.click(`.tabs a[href$="quotas"]`)
	o.reloadUntil("security?list=quotas", "table", `client-id "<b>bold</b>"`)
	o.see("table", `user "alice"`)
	o.look("quotas")

	o.fill("[name=q]", "alice")
	o.follow(chromedp.KeyEvent(kb.Enter))
	o.see("tbody tr:only-child", "1000000")

	o.click(`header a[href$="/refusals"]`)
	o.see("table", "User:alice")
	o.look("refused")
}

// restoreADeletedTopic copies the command from the page into the terminal.
func (o *office) restoreADeletedTopic() {
	o.varve("topic", "delete", "salaries")
	o.reloadUntil("deleted", ".command", "varve topic restore salaries")
	o.varve(strings.Fields(o.text(".command"))[1:]...)
	o.reloadUntil("topics", "table", "salaries")
}
