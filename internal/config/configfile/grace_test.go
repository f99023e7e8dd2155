package configfile

import (
	"os"
	"regexp"
	"testing"
	"time"

	"varve/internal/config"
)

// A broker that is killed before its shutdown timeout cannot say whether its disk is still needed.
func TestShippedGracePeriodsCoverTheShutdownTimeout(t *testing.T) {
	t.Parallel()
	const margin = 10 * time.Second
	def, _ := config.BrokerDef("varve.shutdown.timeout.ms")
	timeout, err := time.ParseDuration(def.Default + "ms")
	if err != nil {
		t.Fatal(err)
	}
	if name := EnvName(def.Name); name != "VARVE_SHUTDOWN_TIMEOUT_MS" {
		t.Errorf("the chart does not set %s", name)
	}

	for path, pattern := range map[string]string{
		"deploy/varve.service":          `(?m)^TimeoutStopSec=(\d+)$`,
		"deploy/compose.yaml":           `stop_grace_period: (\d+)s`,
		"deploy/helm/varve/values.yaml": `(?m)^terminationGracePeriodSeconds: (\d+)$`,
		"deploy/Dockerfile":             `--stop-timeout (\d+)`,
		"docs/install.md":               `--stop-timeout (\d+)`,
	} {
		text, err := os.ReadFile("../../../" + path)
		match := regexp.MustCompile(pattern).FindSubmatch(text)
		if match == nil {
			t.Errorf("%s has no grace period (%v)", path, err)
		} else if grace, err := time.ParseDuration(string(match[1]) + "s"); err != nil || grace < timeout+margin {
			t.Errorf("%s has %s, want at least %v", path, match[0], timeout+margin)
		}
	}
}
