package testcluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Twin starts a second process with the node.id of broker id, on a copy of its disk that is made
// while it runs, as when somebody clones a machine. With the option Proxies it takes over the name
// of the first process: clients that connect from now on reach the twin. Otherwise it has an
// address of its own.
func (c *Cluster) Twin(t testing.TB, id int) *Broker {
	t.Helper()
	dir, err := os.MkdirTemp(c.Dir, fmt.Sprintf("twin-of-%d-", id))
	if err != nil {
		t.Fatal(err)
	}

	// Files come and go in the meantime, and cp complains of each. What it has copied is what such
	// a clone has.
	_ = exec.Command("cp", "-a", c.LogDir(id), filepath.Join(dir, "log")).Run()

	text, err := os.ReadFile(c.ConfigFile(id))
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for line := range strings.Lines(string(text)) {
		switch name, _, _ := strings.Cut(line, "="); name {
		case "listeners":
			line = "listeners=PLAINTEXT://" + FreeAddress(t) + "\n"
		case "log.dirs":
			line = "log.dirs=" + filepath.Join(dir, "log") + "\n"
		}
		lines = append(lines, line)
	}

	config := configFile(dir)
	if err := os.WriteFile(config, []byte(strings.Join(lines, "")), 0o600); err != nil {
		t.Fatal(err)
	}
	twin := StartBroker(t, dir, config, c.cfg.env...)
	if c.listen != nil {
		c.Listener(id).Forward(twin.Addr)
	}
	return twin
}
