package cli_test

import (
	"strings"
	"testing"

	"varve/internal/test/testcli"
)

// TestComingWithKafkasVariables: who brings the environment of Kafka's image sees that it does not
// count, and learns what to write. With that the setting is in force, and the note is gone.
func TestComingWithKafkasVariables(t *testing.T) {
	t.Parallel()
	path := testcli.WriteBrokerConfig(t, map[string]string{
		"varve.metadata.url": "postgres://varve@" + testcli.GoneServer(t) + "/varve"})
	setenv(t, "KAFKA_NUM_PARTITIONS", "7")
	setenv(t, "KAFKA_SSL_KEY_PASSWORD", "hunter2")
	setenv(t, "KAFKA_HEAP_OPTS", "-Xmx1G")
	const note = "note: KAFKA_NUM_PARTITIONS is not read; write VARVE_NUM_PARTITIONS\n"

	shown, notes, err := testcli.RunWithStderr(t, "config", "print", "--config", path)
	if err != nil || !strings.Contains(shown, "node.id") || strings.Contains(shown, "num.partitions") ||
		strings.Contains(shown, "KAFKA_") || strings.Contains(shown+notes, "hunter2") {
		t.Errorf("%v\n%s%s", err, shown, notes)
	}
	for _, want := range []string{note, "write VARVE_SSL_KEY_PASSWORD", "KAFKA_HEAP_OPTS is not read; leave it out"} {
		if !strings.Contains(notes, want) {
			t.Errorf("no %q in\n%s", want, notes)
		}
	}

	if _, notes, err := testcli.RunWithStderr(t, "config", "check", path); err != nil || !strings.Contains(notes,
		note) {
		t.Errorf("config check: %v\n%s", err, notes)
	}
	mustRefuse(t, "do: write VARVE_NUM_PARTITIONS", "doctor", "--config", path)

	setenv(t, "VARVE_NUM_PARTITIONS", "7")
	shown, notes, err = testcli.RunWithStderr(t, "config", "print", "--config", path)
	if words := strings.Join(strings.Fields(shown), " "); err != nil || strings.Contains(notes, note) ||
		!strings.Contains(words, "num.partitions 7 VARVE_NUM_PARTITIONS") {
		t.Errorf("%v\n%s%s", err, shown, notes)
	}
}
