package kafkaops

import (
	"cmp"
	"strings"

	"varve/internal/base/textfmt"
)

// DescribeRetention completes "the topic keeps" for a topic's effective settings, as in "records for 7 days". It
// returns "" if one that it needs is missing.
func DescribeRetention(settings map[string]string) string {
	policy, ms, bytes := settings["cleanup.policy"], settings["retention.ms"], settings["retention.bytes"]
	if policy == "" || ms == "" || bytes == "" {
		return ""
	}
	what := "records"
	if strings.Contains(policy, "compact") {
		what = "the last record of each key"
	}
	isLimit := func(value string) bool {
		return strings.Contains(policy, "delete") && value[0] != '-' && value != "9223372036854775807"
	}

	var limits []string
	if isLimit(ms) {
		limits = append(limits, "for "+cmp.Or(textfmt.Setting("retention.ms", ms), ms+" ms")+" (retention.ms)")
	}
	if isLimit(bytes) {
		size := cmp.Or(textfmt.Setting("retention.bytes", bytes), bytes+" bytes")
		limits = append(limits, "until a partition exceeds "+size+" (retention.bytes)")
	}
	return what + " " + cmp.Or(strings.Join(limits, ", or "), "for ever")
}
