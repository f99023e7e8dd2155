package cost

import (
	"slices"
	"strings"
	"testing"
	"time"

	"varve/internal/bucket/storageclass"
)

func TestReportShowsOnlyCountedReplays(t *testing.T) {
	t.Parallel()
	counts := Counts{Period: time.Hour, ByAccount: map[string]Requests{
		DownloadedAccount("repeated"): {ReadBytes: 4 * gib},
		ServedAccount("repeated"):     {ReadBytes: gib},
		DownloadedAccount("searched"): {ReadBytes: gib},
		ServedAccount("cached"):       {ReadBytes: gib},
		"uncounted":                   {Gets: 1, ReadBytes: gib}, // by a merge, or an older broker
	}}
	report := NewReport(storageclass.S3, ListPrices(storageclass.S3), counts.Period)
	for _, topic := range []string{"repeated", "searched", "cached", "uncounted"} {
		report.Add(Topic, topic, Account{Period: counts.Period, Replay: counts.Replay(topic)})
	}

	var out strings.Builder
	if err := report.Print(&out); err != nil {
		t.Fatal(err)
	}
	got := strings.Join(strings.Fields(out.String()), " ")
	want := "FOR EACH BYTE SERVED repeated 4.0 GiB 1.0 GiB 4.00 searched 1.0 GiB 0 bytes nothing served " +
		"cached 0 bytes 1.0 GiB 0.00 Prices"
	if !strings.Contains(got, want) || !slices.Contains(report.Notes, replayNote) {
		t.Errorf("want %q and a note in\n%s", want, &out)
	}
}
