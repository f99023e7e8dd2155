package cli

import (
	"strings"
	"testing"

	"varve/internal/textfmt"
)

// TestComingWithKafkasVariables: who brings the environment of Kafka's image sees that it does not
// count, and learns what to write. With that the setting is in force, and the note is gone.
func TestComingWithKafkasVariables(t *testing.T) {
	path := textfmt.ShellWord(machineSettings(t, "varve.metadata.url=postgres://varve@"+goneServer(t)+"/varve"))
	env := []string{"KAFKA_NUM_PARTITIONS=7", "KAFKA_SSL_KEY_PASSWORD=hunter2", "KAFKA_HEAP_OPTS=-Xmx1G"}
	const note = "note: KAFKA_NUM_PARTITIONS is not read; write VARVE_NUM_PARTITIONS\n"

	shown, notes, err := inShell(t, "varve config print --config "+path, env...)
	if err != nil || !strings.Contains(shown, "node.id") || strings.Contains(shown, "num.partitions") ||
		strings.Contains(shown, "KAFKA_") || strings.Contains(shown+notes, "hunter2") {
		t.Errorf("%v\n%s%s", err, shown, notes)
	}
	for _, want := range []string{note, "write VARVE_SSL_KEY_PASSWORD", "KAFKA_HEAP_OPTS is not read; leave it out"} {
		if !strings.Contains(notes, want) {
			t.Errorf("no %q in\n%s", want, notes)
		}
	}

	if _, notes, err := inShell(t, "varve config check "+path, env...); err != nil || !strings.Contains(notes, note) {
		t.Errorf("config check: %v\n%s", err, notes)
	}
	if said, _, _ := inShell(t, "varve doctor --config "+path, env...); !strings.Contains(said,
		"do:  write VARVE_NUM_PARTITIONS") {
		t.Errorf("doctor:\n%s", said)
	}

	shown, notes, err = inShell(t, "varve config print --config "+path,
		append(env, "VARVE_NUM_PARTITIONS=7")...)
	if words := strings.Join(strings.Fields(shown), " "); err != nil || strings.Contains(notes, note) ||
		!strings.Contains(words, "num.partitions 7 VARVE_NUM_PARTITIONS") {
		t.Errorf("%v\n%s%s", err, shown, notes)
	}
}
