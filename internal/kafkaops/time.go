package kafkaops

import (
	"fmt"
	"time"
)

// momentLayouts are RFC 3339, also without the seconds and without the zone.
var momentLayouts = []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04"}

// ParseMoment parses the value of a flag that names a moment. One without a zone is in UTC, as the
// times are that commands print.
func ParseMoment(flag, value string) (time.Time, error) {
	for _, layout := range momentLayouts {
		if at, err := time.Parse(layout, value); err == nil {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("%s %q is not a time such as 2026-12-24T18:00:00Z", flag, value)
}
