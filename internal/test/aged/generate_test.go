package aged_test

import (
	"fmt"
	"strings"
	"testing"

	"varve/internal/test/aged"
	"varve/internal/test/testcluster"
	"varve/internal/test/testenv"
)

func TestGeneratedObjectsAreValid(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	topic := &aged.Topic{Name: "orders", Segments: 3, Batches: 18, Files: 2}
	c := start(t, testcluster.Options(), topic)

	out := c.varve("tier verify orders --max-rate 0 --config")
	if !strings.Contains(out, "6 segments") || !strings.Contains(out, "orders, 0 of them only by their size") {
		t.Errorf("not all objects were read:\n%s", out)
	}

	offset := topic.Offset(2) - aged.BatchRecords
	got := c.varve("topic consume orders -p 1 -n 1 -o @%d -f %%o", topic.Time(offset))
	if got != fmt.Sprint(offset) {
		t.Errorf("the time of offset %d leads to %q", offset, got)
	}
}
