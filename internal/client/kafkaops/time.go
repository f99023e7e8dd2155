package kafkaops

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// timeLayouts are RFC 3339 and its shorter forms. Seconds may have a fraction.
var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04",
	time.DateOnly}

// ParseTime parses a time as every command and page of the console takes it:
//
//   - RFC 3339, also with a space for the T, and without zone (UTC), seconds or time of day;
//   - how long before now: -15m, -1h30m, -7d, -1y;
//   - since 1970: seconds (9 or 10 digits), milliseconds (13) or nanoseconds (19).
//
// A time before 1970 becomes the start of 1970, because brokers give negative timestamps other
// meanings.
func ParseTime(text string, now time.Time) (time.Time, error) {
	at, ok := parseUnixTime(text)
	if ago, isDuration := parseDuration(text); isDuration && ago <= 0 {
		at, ok = now.Add(ago), true
	}
	for _, layout := range timeLayouts {
		if parsed, err := time.Parse(layout, strings.Replace(text, " ", "T", 1)); err == nil {
			at, ok = parsed, true
		}
	}

	switch {
	case !ok:
		return time.Time{}, fmt.Errorf("%q is not a time such as 2026-12-24T18:00:00Z, 2026-12-24 or -15m", text)
	case at.Unix() < 0:
		return time.Unix(0, 0).UTC(), nil
	}
	return at, nil
}

// parseUnixTime parses a time since 1970. The number of digits tells the unit.
func parseUnixTime(text string) (time.Time, bool) {
	n, err := strconv.ParseUint(text, 10, 63)
	switch digits := len(text); {
	case err != nil:
	case digits == 9 || digits == 10:
		return time.Unix(int64(n), 0), true
	case digits == 13:
		return time.UnixMilli(int64(n)), true
	case digits == 19:
		return time.Unix(0, int64(n)), true
	}
	return time.Time{}, false
}

// parseDuration is time.ParseDuration that also takes whole days of 24 hours, or whole years of 365 days.
func parseDuration(text string) (time.Duration, bool) {
	if digits, inYears := strings.CutSuffix(text, "y"); inYears {
		years, err := strconv.ParseInt(digits, 10, 8)
		return time.Duration(years) * 365 * 24 * time.Hour, err == nil
	}
	if digits, inDays := strings.CutSuffix(text, "d"); inDays {
		days, err := strconv.ParseInt(digits, 10, 16)
		return time.Duration(days) * 24 * time.Hour, err == nil
	}
	d, err := time.ParseDuration(text)
	return d, err == nil
}
