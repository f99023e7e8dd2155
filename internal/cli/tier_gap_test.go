package cli

import (
	"context"
	"strings"
	"testing"
)

// TestVerifyNamesOffsetsThatNoSegmentHas: every segment that Postgres knows is sound, and it has
// forgotten the one between them.
func TestVerifyNamesOffsetsThatNoSegmentHas(t *testing.T) {
	c := newFaultCluster(t)
	c.Create(t, "payments", 1)
	c.Upload(t, "payments", 0, 3)
	c.SQL.Exec(t, `DELETE FROM remote_segment WHERE base_offset = 10`)

	var said strings.Builder
	cmd := root()
	cmd.SetArgs([]string{"tier", "verify", "--url", c.URL})
	cmd.SetOut(&said)
	err := cmd.ExecuteContext(context.WithValue(t.Context(), bucketKey{}, c.Bucket))
	const want = "payments-0, offsets 10 to 19: the bucket has no segment with these offsets\n"
	if err == nil || !strings.Contains(said.String(), want) || !strings.Contains(said.String(), " 1 problems") {
		t.Errorf("%v\n%s", err, &said)
	}
}
