//go:build e2e && linux

package dev

import (
	"errors"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"varve/internal/test/testcli"
	"varve/internal/test/testcluster"
	"varve/internal/test/testhosts"
)

// kcatSteps matches the printed commands that write a record and read it.
var kcatSteps = regexp.MustCompile(`(echo hello \| kcat .* -P)\s+(kcat .* -e)\n`)

func TestTheFirstStepsWithoutAutomaticTopics(t *testing.T) {
	t.Parallel()
	testhosts.Need(t, "kcat")
	for _, secure := range []string{"--secure=false", "--secure"} {
		t.Run(secure, func(t *testing.T) {
			dev := testcluster.StartDev(t, t.TempDir(), secure, "--set", "auto.create.topics.enable=false")
			var steps []string
			testcluster.Eventually(t, time.Minute, func() error {
				steps = kcatSteps.FindStringSubmatch(withoutLog(dev.LogText(t)))
				if steps == nil {
					return errors.New("no commands for kcat are printed")
				}
				return nil
			})

			create := testcli.Advice(t, dev.LogText(t), "topic create")
			out, err := exec.CommandContext(t.Context(), testcluster.Binary(t), create...).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %v: %s", create, err, out)
			}

			read, err := exec.CommandContext(t.Context(), "sh", "-ec", steps[1]+"; "+steps[2]).Output()
			if err != nil || string(read) != "hello\n" {
				t.Errorf("kcat reads %q: %v", read, err)
			}
		})
	}
}

// withoutLog removes the broker's log, which comes between the printed lines.
func withoutLog(text string) (printed string) {
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "{") {
			printed += line
		}
	}
	return printed
}
