package topic

import (
	"testing"
	"time"

	"varve/internal/client/kafkaops"
)

// TestDescribeTrim: who is asked reads the time that was understood.
func TestDescribeTrim(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"@2026-12-01":                "2026-12-01 00:00:00 UTC",
		"@2026-12-01T01:00:00+02:00": "2026-11-30 23:00:00 UTC",
		"47":                         "47",
	} {
		r, err := kafkaops.ParseRange(text, time.Now())
		got := describeTrim("orders", text, r.From)
		if err != nil || got != "trims topic orders before "+want {
			t.Errorf("%s: %v, %s", text, err, got)
		}
	}
}
