package textfmt

import "testing"

func TestSetting(t *testing.T) {
	t.Parallel()
	for _, test := range [][3]string{{"retention.ms", "86400000", "1 day"}, {"retention.ms", "7", "7 milliseconds"},
		{"log.retention.hours", "36", "1 day 12 hours"}, {"retention.bytes", "-1", "no limit"},
		{"local.retention.ms", "-2", ""}, {"flush.ms", "9223372036854775807", "no limit"},
		{"segment.bytes", "1073741824", "1 GiB"}, {"num.partitions", "5000", ""}} {
		if got := Setting(test[0], test[1]); got != test[2] {
			t.Errorf("%q: got %q", test, got)
		}
	}
}
