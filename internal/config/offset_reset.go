package config

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// ResetStrategy is the kind of an OffsetReset.
type ResetStrategy int8

// The strategies of share.auto.offset.reset.
const (
	ResetLatest ResetStrategy = iota
	ResetEarliest
	ResetByDuration
)

// OffsetReset says where a share group begins in a partition. The zero value is the default.
type OffsetReset struct {
	Strategy ResetStrategy
	Duration time.Duration // of ResetByDuration: how far back from now, which may be before 1970
}

// isoDuration matches days, hours, minutes and seconds as Java reads them, each with its own sign.
var isoDuration = regexp.MustCompile(
	`^([-+]?)P(?:([-+]?\d+)D)?(?:T(?:([-+]?\d+)H)?(?:([-+]?\d+)M)?(?:([-+]?\d+(?:[.,]\d{0,9})?)S)?)?$`)

// parseOffsetReset returns the default and false if value is not valid.
func parseOffsetReset(value string) (OffsetReset, bool) {
	if value == "earliest" {
		return OffsetReset{Strategy: ResetEarliest}, true
	}
	text, found := strings.CutPrefix(value, "by_duration:")
	if !found {
		return OffsetReset{}, value == "latest"
	}

	text = strings.ToUpper(text)
	parts := isoDuration.FindStringSubmatch(text)
	if parts == nil || strings.HasSuffix(text, "P") || strings.HasSuffix(text, "T") {
		return OffsetReset{}, false
	}
	var seconds float64
	for i, unit := range []float64{24 * 3600, 3600, 60, 1} {
		n, _ := strconv.ParseFloat(strings.Replace(parts[i+2], ",", ".", 1), 64) // 0 if absent
		seconds += n * unit
	}
	if parts[1] == "-" {
		seconds = -seconds
	}
	if math.IsNaN(seconds) || seconds < 0 || seconds > math.MaxInt64 {
		return OffsetReset{}, false
	}
	return OffsetReset{ResetByDuration, Milliseconds(int64(min(math.Round(seconds*1000), 1<<62)))}, true
}

func checkOffsetReset(value string) error {
	if _, ok := parseOffsetReset(value); !ok {
		return &InvalidValueError{ShareAutoOffsetReset, value, fmt.Sprintf("Invalid value `%s` for configuration %s. "+
			"The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.", value,
			ShareAutoOffsetReset)}
	}
	return nil
}
