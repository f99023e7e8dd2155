package tiering_test

import (
	"testing"
	"time"

	"varve/commitlog/record"
	"varve/tiering"
)

func TestAReadEndsBeforeAnEmptiedSegment(t *testing.T) {
	t.Parallel()

	// Segments that lie days apart are not joined.
	s := startCompacting(t, map[string]string{"cleanup.policy": "compact,delete", "retention.ms": "604800000"})
	for day, key := range []string{"kept", "overwritten", "overwritten"} {
		b := record.NewBuilder().Add(time.Now().AddDate(0, 0, day-3).UnixMilli(), []byte(key), []byte("value"))
		_, err := s.partition.Append(b.Build(), -1, time.Now())
		must(t, err)
		s.uploadAll()
	}
	s.compact()

	reader := tiering.NewReader(s.tier, tiering.ReaderConfig{Bucket: s.bucket})
	defer reader.Close()
	readFrom := func(offset int64) (end int64) {
		for {
			got, wait, err := reader.Read(s.partition.Key(), offset, 3, 1<<20, true)
			must(t, err)
			if wait == nil {
				defer got.Release()
				return got.End
			}
			<-wait
		}
	}
	readFrom(2)
	readFrom(1)
	if end := readFrom(0); end != 1 {
		t.Errorf("the read ends at offset %d", end)
	}
}
