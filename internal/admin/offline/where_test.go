package offline_test

import (
	"strings"
	"testing"
)

func TestValuesThatCannotBeComparedAreCounted(t *testing.T) {
	t.Parallel()
	c := start(t)
	c.write(0, `{"rate":0.75}`, `{"rate":"high"}`)
	c.upload()

	stderr := c.expect("--where rate>0.5", `{"rate":0.75}`)
	if !strings.Contains(stderr, "left out 1 value that could not be read as JSON or compared") ||
		strings.Contains(stderr, "Avro") {
		t.Errorf("it says %q", stderr)
	}
}
