//go:build e2e

package upgrade

import (
	"fmt"
	"strings"

	"varve/internal/config/feature"
	"varve/internal/test/testcluster"
)

// tool runs a command of the new build, and checks its exit status and a part of what it prints.
func (c *cluster) tool(wantCode int, want string, args ...string) {
	c.t.Helper()
	code, out, said := run(c.t, testcluster.Binary(c.t), args...)
	if code != wantCode || !strings.Contains(out+said, want) {
		c.t.Errorf("varve %v: exit status %d, want %d and %q\n%s%s", args, code, wantCode, want, out, said)
	}
}

// checkLevelWaits wants the cluster at the level of its release. While it is mixed, that cannot be
// raised.
func (c *cluster) checkLevelWaits(r release, mixed bool) {
	c.t.Helper()
	for _, where := range [][]string{{"--config", c.config(1)}, {"--bootstrap", c.Bootstrap()}} {
		if r.level == feature.Newest {
			c.tool(0, "already", "cluster", "upgrade", where[0], where[1])
			continue
		}
		if mixed {
			c.tool(1, "too new for broker 2", "cluster", "upgrade", where[0], where[1])
		} else {
			c.tool(0, "would be raised", "cluster", "upgrade", "--dry-run", where[0], where[1])
		}
		c.tool(0, fmt.Sprintf("feature level: %d of", r.level), "cluster", "status", where[0], where[1])
	}
}

func (c *cluster) raiseLevel(r release) {
	c.t.Helper()
	if r.level < feature.Newest {
		c.tool(0, fmt.Sprintf("is raised from %d to %d", r.level, feature.Newest), "cluster", "upgrade", "--bootstrap",
			c.Bootstrap())
	}
	c.tool(0, "already", "cluster", "upgrade", "--config", c.config(1))
}

// checkRefused wants a broker of the release not to start. Broker 1 must be stopped.
func (c *cluster) checkRefused(r release) {
	c.t.Helper()
	want := fmt.Sprintf("the cluster is at feature level %d", feature.Newest)
	if r.level < feature.Enforced { // it checks no level, so Postgres keeps it out
		want = "too_old"
	}
	code, out, said := run(c.t, r.program(c.t), "broker", "--config", c.config(1))
	if code == 0 || !strings.Contains(said, want) {
		c.t.Errorf("a broker of the release: exit status %d\n%s%s", code, out, said)
	}
}
