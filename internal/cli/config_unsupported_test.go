package cli_test

import (
	"strings"
	"testing"

	"varve/internal/test/testcli"
)

// TestUnsupportedSettingsInVariables: a variable is judged as its setting is in a file.
func TestUnsupportedSettingsInVariables(t *testing.T) {
	t.Parallel()
	path := testcli.WriteBrokerConfig(t, map[string]string{
		"varve.metadata.url": "postgres://varve@" + testcli.GoneServer(t) + "/varve"})
	setenv(t, "VARVE_NUM_IO_THREADS", "8")
	setenv(t, "KAFKA_NUM_NETWORK_THREADS", "3")
	_, notes, err := testcli.RunWithStderr(t, "config", "check", path)
	if err != nil || !strings.Contains(notes, "num.io.threads has no effect: threads") ||
		!strings.Contains(notes, "KAFKA_NUM_NETWORK_THREADS is not read; leave it out: threads") {
		t.Errorf("%v\n%s", err, notes)
	}

	setenv(t, "VARVE_CREATE_TOPIC_POLICY_CLASS_NAME", "a.B")
	mustRefuse(t, "would not be enforced", "config", "check", path)
}
