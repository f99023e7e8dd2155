package scenario

import (
	"strings"
	"testing"

	"varve/internal/test/testenv"
)

// TestVerifyNamesOffsetsThatNoSegmentHas: every segment that Postgres knows is sound, and it has
// forgotten the one between them.
func TestVerifyNamesOffsetsThatNoSegmentHas(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	c.Upload(t, "payments", 0, 3)
	c.SQL.Exec(t, `DELETE FROM remote_segment WHERE base_offset = 10`)

	said, err := typedCommand("tier verify").output(t, c)
	const want = "payments-0, offsets 10 to 19: the bucket has no segment with these offsets\n"
	if err == nil || !strings.Contains(said, want) || !strings.Contains(said, " 1 problems") {
		t.Errorf("%v\n%s", err, said)
	}
}
