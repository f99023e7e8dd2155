package config

import (
	"math/big"
	"path"
	"regexp"
	"strings"
)

var (
	// quantity matches numbers with units, such as 1.5GiB or 1h30m, and term one of them.
	quantity = regexp.MustCompile(`^(?:` + term.String() + ` *)+$`)
	term     = regexp.MustCompile(`([0-9]+(?:\.[0-9]+)?) *([A-Za-z]+)`)

	// timeUnits are in ms. They are case-sensitive, because 1M may mean a month. A year has 365 days.
	timeUnits = map[string]int64{"ms": 1, "s": 1e3, "m": 60e3, "min": 60e3, "h": 3600e3, "d": 86400e3,
		"w": 7 * 86400e3, "y": 365 * 86400e3}
	// timeSuffixes give the unit of a setting, in ms, by the end of its name.
	timeSuffixes = map[string]int64{".ms": 1, ".seconds": 1e3, ".minutes": 60e3, ".hours": 3600e3}
	// sizeUnits are in bytes. They lack K, M and G, which are binary in Java and decimal in Kubernetes.
	sizeUnits = map[string]int64{"b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
		"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
		"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40}
	sizeSetting = regexp.MustCompile(`\.bytes|\.buffer\.size$|\.throttled\.rate$`)
)

// WithUnits converts a duration (7d, 1h30m) or a size (1GiB, 500MB) to the number that a topic,
// broker or group setting takes. It returns all other values, and those of other settings,
// unchanged and unchecked. The error is an *InvalidValueError: the unit does not suit the setting,
// or the result is no 64-bit integer.
func WithUnits(name, value string) (string, error) {
	text := strings.TrimSpace(value)
	if !quantity.MatchString(text) {
		return value, nil
	}
	if d, known := BrokerDef(name); known && d.checkType(text) == nil { // text, or a double such as 5d
		return value, nil
	}

	factors, expected := timeUnits, "ms, s, m (minutes), h, d, w or y"
	divisor, isTime := timeSuffixes[path.Ext(name)]
	if !isTime {
		if !sizeSetting.MatchString(name) {
			return value, nil
		}
		factors, expected = sizeUnits, "B, kB, MB, GB, TB, KiB, MiB, GiB or TiB"
		divisor, text = 1, strings.ToLower(text)
	}

	var sum big.Rat
	for _, match := range term.FindAllStringSubmatch(text, -1) {
		n, isNumber := new(big.Rat).SetString(match[1])
		factor, isUnit := factors[match[2]]
		if !isNumber || !isUnit {
			return "", &InvalidValueError{name, value, "The unit must be " + expected}
		}
		sum.Add(&sum, n.Mul(n, big.NewRat(factor, divisor)))
	}
	switch {
	case !sum.IsInt():
		return "", &InvalidValueError{name, value, "Not a whole number in the unit of the setting"}
	case !sum.Num().IsInt64():
		return "", &InvalidValueError{name, value, "Value is too large"}
	}
	return sum.Num().String(), nil
}
