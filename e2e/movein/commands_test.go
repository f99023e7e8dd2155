//go:build e2e

package movein

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"

	"varve/internal/test/testcluster"
)

// useCommandLine does a day's work with varve's commands on a cluster that is not Varve: they need
// only Kafka's protocol.
func useCommandLine(kafka *side) {
	kafka.t.Helper()
	for _, step := range []struct{ command, input, says string }{
		{"topic create notes -c retention.ms=7200000", "", `notes +OK`},
		{"topic produce notes -z gzip", "first\n", ``},
		{"topic produce notes -z lz4", "second\n", ``},
		{"topic consume notes -o :end -f %v;", "", `first;second;`},
		{"topic describe notes -a", "", `retention.ms +7200000`},
		{"topic list", "", `notes +1 +1`},
		{"group describe billing", "", fmt.Sprintf(`orders +0 +%d +%d `, billed, trimmed)},
		{"group seek billing --to start --topics orders -p 0", "", fmt.Sprintf(`orders +0 +%d +%d `, billed, trimmed)},
		{"security acl list", "", `User:alice .*orders`},
		{"security user list", "", `alice`},
		{"cluster health", "", `HEALTHY +true`},
		{"topic delete notes", "", `notes +OK`},
	} {
		args := append(strings.Fields(step.command), "--brokers", kafka.addr)
		cmd := exec.CommandContext(kafka.ctx, testcluster.Binary(kafka.t), args...)
		cmd.Dir = kafka.t.TempDir() // a seek leaves a file
		cmd.Stdin = strings.NewReader(step.input)
		if said, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile(step.says).Match(said) {
			kafka.t.Errorf("varve %s: %v\n%s", step.command, err, said)
		}

		// Kafka answers a creation before its broker knows the topic.
		if strings.HasPrefix(step.command, "topic create") {
			kafka.bounds("notes")
		}
	}
}
