package kafkaops

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestNumbersThatAreTimes: rpk takes ten digits for a time. Large partitions have such offsets.
func TestNumbersThatAreTimes(t *testing.T) {
	large := Progress{LogRange: LogRange{End: 2_000_000_000}, Committed: Unknown}
	for text, want := range map[string]string{"1700000000": "is a time, and an offset", "@1700000000": "7 <nil>",
		"offset:1700000000": "1700000000 <nil>", "170000000": "170000000 <nil>", "1700000000000": "7 <nil>",
		"+1": "no offset to count from", "0": "0 <nil>", "17000000000": "17000000000 <nil>"} {
		target, err := ParseSeekTarget(text, time.Now())
		if err != nil {
			t.Fatal(text, err)
		}
		if got := fmt.Sprintln(target.offsetIn(large, 7)); !strings.Contains(got, want) {
			t.Errorf("%s: %s", text, got)
		}
	}
}
