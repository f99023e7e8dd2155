package fork

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"varve/metadata"
)

// parseRows reads segments as BASE-END/COMPACTED-TO. They count as doomed in the order of CompactedTo.
func parseRows(t *testing.T, text string, state metadata.SegmentState) (rows []metadata.RemoteSegment) {
	t.Helper()
	for word := range strings.FieldsSeq(text) {
		row := metadata.RemoteSegment{State: state}
		if _, err := fmt.Sscanf(word, "%d-%d/%d", &row.BaseOffset, &row.EndOffset, &row.CompactedTo); err != nil {
			t.Fatal(err)
		}
		row.ChangedAt = time.Unix(row.CompactedTo, 0)
		rows = append(rows, row)
	}
	return rows
}

func TestTheNewestSegmentsThatFitAreChosen(t *testing.T) {
	t.Parallel()
	const live, twoPasses = "0-30/30 30-40/0", "0-10/0 0-20/20 10-20/0 20-30/0"
	for name, c := range map[string]struct {
		live, held string
		start, end int64
		want       string
	}{
		"the oldest":             {live, twoPasses, 0, 0, "0-10/0 10-20/0 20-30/0 30-40/0"},
		"after the first pass":   {live, twoPasses, 0, 25, "0-20/20 20-30/0 30-40/0"},
		"after the second":       {live, twoPasses, 0, 30, live},
		"an input was erased":    {live, "0-10/0 0-20/20 20-30/0", 0, 15, "0-20/20 20-30/0 30-40/0"},
		"the last one was":       {live, "0-10/0 0-20/20 10-20/0", 0, 15, live},
		"one below the start":    {live, "10-20/0 20-30/0", 12, 15, "10-20/0 20-30/0 30-40/0"},
		"a lost segment":         {"0-10/30 20-30/30", "0-10/0 10-20/0 20-30/0", 0, 0, "0-10/0 20-30/0"},
		"one across two of them": {"0-10/30 10-30/30", "0-20/0 20-30/0", 0, 0, "0-10/30 10-30/30"},
	} {
		v := versions{parseRows(t, c.live, metadata.SegmentLive), parseRows(t, c.held, metadata.SegmentDoomed)}
		var got []string
		for _, row := range v.upTo(c.start, c.end) {
			got = append(got, fmt.Sprintf("%d-%d/%d", row.BaseOffset, row.EndOffset, row.CompactedTo))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
