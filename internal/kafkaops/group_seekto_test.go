package kafkaops

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestNumbersThatAreTimes: rpk takes ten digits for a time. Large partitions have such offsets.
func TestNumbersThatAreTimes(t *testing.T) {
	large := PartitionRange{Topic: "large", End: 2_000_000_000, From: 7}
	for text, want := range map[string]string{"1700000000": "is a time, and an offset", "@1700000000": "7 <nil>",
		"offset:1700000000": "1700000000 <nil>", "170000000": "170000000 <nil>", "1700000000000": "7 <nil>",
		"+1": "no offset in partition 0"} {
		target, err := ParseSeekTarget(text, time.Now())
		if err != nil {
			t.Fatal(text, err)
		}
		if got := fmt.Sprintln(target.OffsetIn(large, NoOffset)); !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
}
