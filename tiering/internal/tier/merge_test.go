package tier

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"varve/internal/config"
	"varve/metadata"
)

func TestWhichSegmentsAwaitAMerge(t *testing.T) {
	t.Parallel()
	broker, err := config.NewBroker(map[string]string{"node.id": "1", "log.retention.ms": "-1",
		"varve.tier.storage.class": "STANDARD_IA"})
	if err != nil {
		t.Fatal(err)
	}
	now := time.Unix(2e9, 0)
	for name, c := range map[string]struct {
		setting string
		bytes   int64
		cause   metadata.Cause
		age     time.Duration
		want    bool
	}{
		"an upload":            {want: true},
		"a backfill":           {age: 1000 * time.Hour, want: true},
		"over a quarter":       {bytes: 1<<28 + 1},
		"a result":             {cause: metadata.CauseMerge},
		"a new one, repaired":  {cause: metadata.CauseRepair, want: true},
		"an old one, repaired": {cause: metadata.CauseRepair, age: 48 * time.Hour},
		"now or never":         {setting: "retention.ms=2592000000"},
		"a warm class":         {setting: "varve.tier.storage.class=STANDARD"},
	} {
		key, value, _ := strings.Cut(c.setting, "=")
		row := metadata.RemoteSegment{LogBytes: cmp.Or(c.bytes, 72e6), MaxTimestamp: now.Add(-c.age).UnixMilli()}
		topic := broker.Topic(map[string]string{key: value})
		if got := awaitsMerge(topic, &row, cmp.Or(c.cause, metadata.CauseUpload), 1<<30, now); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
