package tier

import (
	"strings"
	"testing"
	"time"

	"varve/internal/config"
	"varve/metadata"
)

func TestOnlyObjectsThatGainGetTheClass(t *testing.T) {
	t.Parallel()
	broker, err := config.NewBroker(map[string]string{"node.id": "1", "log.retention.ms": "-1",
		"varve.tier.storage.class": "STANDARD_IA"})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Unix(2e9, 0)
	for name, c := range map[string]struct {
		setting       string
		bytes, stored int64
		age           time.Duration
		merging, want bool
	}{
		"large":                 {bytes: 4 << 20, merging: true, want: true},
		"about to be merged":    {bytes: 1 << 20, merging: true},
		"merges are off":        {bytes: 128 << 10, want: true},
		"a whole segment":       {setting: "segment.bytes=1048576", bytes: 1 << 20, merging: true, want: true},
		"small once compressed": {bytes: 1 << 30, stored: 128<<10 - 1},
		"compacted":             {setting: "cleanup.policy=compact", bytes: 1 << 30},
		"opted out":             {setting: "varve.tier.storage.class=", bytes: 1 << 30},
		"30 days":               {setting: "retention.ms=2592000000", bytes: 1 << 30, age: time.Hour, want: true},
		"29 days are left":      {setting: "retention.ms=2592000000", bytes: 1 << 30, age: 24 * time.Hour},
	} {
		key, value, _ := strings.Cut(c.setting, "=")
		row := metadata.RemoteSegment{LogBytes: c.bytes, StoredBytes: c.stored,
			MaxTimestamp: now.Add(-c.age).UnixMilli()}
		topic := broker.Topic(map[string]string{key: value})
		if got := ClassOf(topic, &row, c.merging, 0, now); (got != "") != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
	for _, class := range []string{"GLACIER", "DEEP_ARCHIVE", "ARCHIVE", "standard_ia"} {
		if broker.CheckTopic(map[string]string{"varve.tier.storage.class": class}) == nil {
			t.Errorf("%s is accepted", class)
		}
	}
}
