package admin

import (
	"testing"
	"time"

	"varve/internal/config"
	"varve/tiering"
)

// TestForecastInWords: retention by time and by size are both told, because either may come first.
func TestForecastInWords(t *testing.T) {
	at := time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)
	const newest = "retention.ms: its newest record is of 2026-12-20T18:00:00Z"
	for _, c := range []struct {
		forecast  tiering.Forecast
		compacted bool
		when, why string
	}{
		{tiering.Forecast{}, false, "never", "no setting removes it"},
		{tiering.Forecast{}, true, "when the log is compacted",
			"cleanup.policy: only the last record of each key stays"},
		{tiering.Forecast{Reason: "log start"}, true, "at the next check", "log start"},
		{tiering.Forecast{Reason: "retention.ms", Held: true}, false, "when they are committed",
			"retention.ms: an open transaction or a replica that lags holds them"},
		{tiering.Forecast{At: at}, true, "2026-12-24T18:00:00Z", newest},
		{tiering.Forecast{MoreBytes: 2_500_000}, false, "when 2.5 MB more are written", "retention.bytes"},
		{tiering.Forecast{At: at, MoreBytes: 2_500_000}, false,
			"2026-12-24T18:00:00Z, or when 2.5 MB more are written",
			newest + ", or retention.bytes"},
	} {
		c.forecast.Newest = at.AddDate(0, 0, -4).UnixMilli()
		when, why := describeForecast(c.forecast, &config.Topic{CleanupCompact: c.compacted})
		if when != c.when || why != c.why {
			t.Errorf("%+v: %q, %q", c.forecast, when, why)
		}
	}
}
