//go:build e2e

package orchestrator

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

const maxExcerptLines = 20

var (
	panics  = regexp.MustCompile(`(?m)^(panic|fatal error): .*`)
	routine = regexp.MustCompile(`\b(INFO|DEBUG)\b`)
	message = regexp.MustCompile(`msg"?[=:]"[^"]*"`)
)

func now() string { return time.Now().Format("15:04:05.000") }

func (c *cluster) logf(format string, args ...any) {
	c.t.Helper()
	c.t.Log(now(), fmt.Sprintf(format, args...))
}

// collectLogs has the brokers log to a directory that is kept if the sequence fails.
func (c *cluster) collectLogs(p plan) {
	var err error
	c.logs, err = os.MkdirTemp("", fmt.Sprintf("varve-orchestrator-%d-", p.seed))
	c.must(err)
	for _, m := range machines {
		c.Broker(m).Log = filepath.Join(c.logs, fmt.Sprintf("machine-%d.log", m))
		c.must(os.WriteFile(c.Broker(m).Log, nil, 0o600))
	}

	c.t.Cleanup(func() {
		for _, m := range machines {
			b := c.Broker(m)
			text := b.LogText(c.t)
			if found := panics.FindString(text); found != "" {
				c.t.Errorf("machine %d: %s", m, found)
			}
			// After a failure, testcluster prints the end of b.Log.
			b.Log = filepath.Join(b.Dir, "excerpt.log")
			c.must(os.WriteFile(b.Log, fmt.Appendf(nil, "machine %d\n%s", m, excerpt(text)), 0o600))
		}
		if !c.t.Failed() {
			c.must(os.RemoveAll(c.logs))
			return
		}
		c.t.Logf(`logs are in %s; repeat: make test-orchestrator FLAGS="-v -run /%s -sequences 1 -seed %d -steps %d"`,
			c.logs, p.name(), p.seed, len(p.steps))
	})
}

// excerpt returns the last warnings and errors of a log, each message once for each start.
func excerpt(log string) string {
	var lines []string
	seen := map[string]bool{}
	for line := range strings.Lines(log) {
		if strings.HasPrefix(line, "ready ") {
			clear(seen)
		}
		if key := message.FindString(line); !routine.MatchString(line) && (key == "" || !seen[key]) {
			seen[key] = true
			lines = append(lines, fmt.Sprintf("%.300s", strings.TrimSpace(line)))
		}
	}
	return strings.Join(lines[max(0, len(lines)-maxExcerptLines):], "\n")
}
