package config

import (
	"strconv"
	"testing"
)

// TestWithUnits: a quantity is converted exactly or refused, and other values stay.
func TestWithUnits(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, value, want string }{ // want is empty for an error
		{"retention.ms", "7d", "604800000"},
		{"retention.ms", " 1h 30m ", "5400000"},
		{"retention.ms", "010s", "10000"},
		{"retention.ms", "-1", "-1"},
		{"retention.ms", "soon", "soon"},
		{"retention.ms", "1y", "31536000000"},
		{"retention.ms", "0.5y", "15768000000"},
		{"retention.ms", "1M", ""},
		{"retention.ms", "1GiB", ""},
		{"retention.ms", "99999999999999w", ""},
		{"log.retention.hours", "1w", "168"},
		{"log.retention.hours", "90m", ""},
		{"consumer.session.timeout.ms", "50s", "50000"},
		{"segment.bytes", "1.5GiB", "1610612736"},
		{"segment.bytes", "1G", ""},
		{"retention.bytes", "7d", ""},
		{"leader.replication.throttled.rate", "10 MB", "10000000"},
		{"log.cleaner.io.max.bytes.per.second", "5d", "5d"},
		{"min.cleanable.dirty.ratio", "0.5d", "0.5d"},
		{"broker.rack", "1d", "1d"},
	} {
		if got, err := WithUnits(c.name, c.value); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%+v: %q, %v", c, got, err)
		}
	}
}

// FuzzWithUnits: a converted value is never negative, which would mean no limit.
func FuzzWithUnits(f *testing.F) {
	f.Add("retention.ms", "1h30m")
	f.Add("retention.bytes", "8388608TiB")
	f.Fuzz(func(t *testing.T, name, value string) {
		if got, err := WithUnits(name, value); err == nil && got != value {
			if _, err := strconv.ParseUint(got, 10, 63); err != nil {
				t.Fatal(err)
			}
		}
	})
}
