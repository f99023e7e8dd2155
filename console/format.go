package console

import (
	"fmt"
	"strings"
	"time"

	"varve/internal/client/kafkaops"
)

// unknown stands for a number or an offset that is not known.
const unknown = kafkaops.Unknown

// count writes an integer with commas between the thousands, or a dash if it is unknown.
func count(integer any) string {
	digits := fmt.Sprint(integer)
	if strings.HasPrefix(digits, "-") {
		return "–"
	}
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

// size writes a number of bytes, or a dash if it is unknown.
func size(bytes int64) string {
	if bytes < 1000 {
		if bytes < 0 {
			return "–"
		}
		return fmt.Sprintf("%d B", bytes)
	}

	value := float64(bytes) / 1000
	units := []string{"kB", "MB", "GB", "TB", "PB", "EB"}
	for value >= 999.95 {
		value /= 1000
		units = units[1:]
	}
	return fmt.Sprintf("%.1f %s", value, units[0])
}

// rate writes a number of records per second, or a dash if it is unknown.
func rate(perSecond float64) string {
	switch {
	case perSecond > 0 && perSecond < 0.1:
		return "< 0.1"
	case perSecond > 0 && perSecond < 10:
		return fmt.Sprintf("%.1f", perSecond)
	}
	return count(int64(perSecond))
}

// moment writes a time in UTC, so that people in several zones see the same page.
func moment(t time.Time) string { return t.UTC().Format(time.DateTime) }

// age writes a duration in its largest unit, or a dash if it is unknown.
func age(d time.Duration) string {
	switch {
	case d < 0:
		return "–"
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

// list writes the ids of brokers.
func list(ids []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ")
}
