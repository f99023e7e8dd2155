package ingest

import (
	"testing"

	"varve/commitlog/record"
	"varve/internal/config"
)

func TestValidationFindsTheLowestTimestamp(t *testing.T) {
	t.Parallel()
	ms := now.UnixMilli()
	unordered := func() record.Batch {
		return record.NewBuilder().Add(ms, nil, nil).Add(ms-9, nil, nil).Add(ms+1, nil, nil).Build()
	}
	flagged := unordered()
	flagged.SetMaxTimestamp(ms+1, true)

	for name, c := range map[string]struct {
		batch       record.Batch
		compression string
		want        int64
	}{
		"in order":                   {plain(nil), "producer", ms},
		"out of order":               {unordered(), "producer", ms - 9},
		"rebuilt":                    {unordered(), "zstd", ms - 9},
		"marked LogAppendTime, anew": {flagged, "zstd", -1},
	} {
		cfg := topic(func(topic *config.Topic) { topic.CompressionType = c.compression })
		valid, err := check{name: "t-0", cfg: cfg, now: now}.batch(t.Context(), c.batch)
		if err != nil || valid.minTimestamp != c.want {
			t.Errorf("%s: %d, want %d: %v", name, valid.minTimestamp, c.want, err)
		}
	}
}
