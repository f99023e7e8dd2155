package kafkaops

import "testing"

func TestDescribeRetention(t *testing.T) {
	t.Parallel()
	for in, want := range map[[3]string]string{
		{"delete", "-1", "-1"}:         "records for ever",
		{"delete", "604800000", "-1"}:  "records for 7 days (retention.ms)",
		{"delete", "-1", "1048576"}:    "records until a partition exceeds 1 MiB (retention.bytes)",
		{"compact", "604800000", "10"}: "the last record of each key for ever",
		{"compact,delete", "0", "10"}: "the last record of each key for 0 ms (retention.ms), or until a partition " +
			"exceeds 10 bytes (retention.bytes)",
		{"delete", "", "-1"}: "",
	} {
		settings := map[string]string{"cleanup.policy": in[0], "retention.ms": in[1], "retention.bytes": in[2]}
		if got := DescribeRetention(settings); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
