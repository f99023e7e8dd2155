package textfmt

import (
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"
)

// Lengths of time in milliseconds. Settings exceed the range of time.Duration.
const (
	second = 1000
	minute = 60 * second
	hour   = 60 * minute
	day    = 24 * hour
)

var timeSuffixes = map[string]int64{".ms": 1, ".seconds": second, ".minutes": minute, ".hours": hour}

// Setting returns a setting's duration or size with units, as in "1 day", and "" for other values.
func Setting(name, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	unit := timeSuffixes[path.Ext(name)]
	switch {
	case err != nil:
		return ""
	case n == math.MaxInt64, n == -1 && strings.Contains(name, "retention."):
		return "no limit"
	case unit > 0 && n > 0 && n <= math.MaxInt64/unit:
		return Duration(n * unit)
	case path.Ext(name) == ".bytes" && n >= 1024:
		size, prefixes := float64(n)/1024, "KMGTPE"
		for size >= 1024 {
			size, prefixes = size/1024, prefixes[1:]
		}
		return fmt.Sprintf("%.4g %ciB", size, prefixes[0])
	}
	return ""
}

// Duration writes a positive number of milliseconds without rounding, as in "1 day 12 hours".
func Duration(millis int64) string {
	var parts []string
	for _, unit := range []struct {
		name   string
		millis int64
	}{{"day", day}, {"hour", hour}, {"minute", minute}, {"second", second}, {"millisecond", 1}} {
		if n := millis / unit.millis; n == 1 {
			parts = append(parts, "1 "+unit.name)
		} else if n > 1 {
			parts = append(parts, fmt.Sprintf("%d %ss", n, unit.name))
		}
		millis %= unit.millis
	}
	return strings.Join(parts, " ")
}
