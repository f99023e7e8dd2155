package records

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/console/internal/filter"
	"varve/internal/client/kafkaops"
	"varve/internal/registry/serde"
)

const (
	tieredPartitions = 8
	tieredOffsets    = 1000
	// tieredRecordBytes makes a partition longer than a turn, and the topic longer than several pages.
	tieredRecordBytes = 64 << 10
)

// A tieredTopic has numbered records, which go round its partitions in the order of time.
type tieredTopic struct {
	every   int64 // each multiple of it matches
	fetches atomic.Int64
}

func (topic *tieredTopic) fetch(p kafkaops.PartitionInfo, offset int64, maxBytes int32,
	_ bool) (kafkaops.Fetched, error) {
	topic.fetches.Add(1)
	got := kafkaops.Fetched{Next: min(offset+int64(maxBytes/tieredRecordBytes), tieredOffsets)}
	for ; offset < got.Next; offset++ {
		number := offset*tieredPartitions + int64(p.Partition) + 1
		record := &kgo.Record{Offset: offset, Timestamp: time.UnixMilli(number)}
		if number%topic.every == 0 {
			record.Value = []byte("needle")
		}
		got.Records = append(got.Records, record)
		got.Bytes += tieredRecordBytes
	}
	got.LogBytes = got.Bytes
	return got, nil
}

// search returns a search by a broker whose disk has the offsets from localStart on.
func (topic *tieredTopic) search(t *testing.T, backward bool, localStart int64) *Reading {
	t.Helper()
	wanted, err := filter.New(filter.Query{Text: "needle"})
	if err != nil {
		t.Fatal(err)
	}

	r := &Reading{Backward: backward, CacheBytes: 32 << 20, Config: Config{Filter: wanted, Fetch: topic.fetch,
		Decode: func(*kgo.Record, serde.Field) (serde.Decoded, error) { return serde.Decoded{}, nil }}}
	for partition := range int32(tieredPartitions) {
		c := &Cursor{LogRange: kafkaops.LogRange{End: tieredOffsets}, LocalStart: localStart}
		c.Partition = partition
		if backward {
			c.At = c.End
		}
		r.Cursors = append(r.Cursors, c)
	}
	return r
}

// nextPage returns the numbers on a page. Only the cursors of r come from the page before.
func nextPage(t *testing.T, r *Reading) (numbers []int64, stats Stats) {
	page := &Reading{Config: r.Config, Backward: r.Backward, CacheBytes: r.CacheBytes, Cursors: r.Cursors}
	for _, number := range Page(t.Context(), page, func(r *kgo.Record) *int64 { return new(r.Timestamp.UnixMilli()) }) {
		numbers = append(numbers, *number)
	}
	return numbers, page.Stats()
}

func TestTurnsKeepTheOrderOfTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, every := range []int64{1, 37, 1999, 7001} {
			var want []int64
			for number := every; number <= tieredPartitions*tieredOffsets; number += every {
				want = append(want, number)
			}

			for _, backward := range []bool{false, true} {
				var got []int64
				r := (&tieredTopic{every: every}).search(t, backward, tieredOffsets-100)
				for pages := 0; r.HasRest() && pages < 999; pages++ {
					numbers, _ := nextPage(t, r)
					got = append(got, numbers...)
				}

				if backward {
					slices.Reverse(got)
				}
				if !slices.Equal(got, want) {
					t.Errorf("every %d, backward %t: got %v", every, backward, got)
				}
			}
		}
	})
}

func TestPagesOfTurnsAreBoundedAndRepeatNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := (&tieredTopic{every: 7001}).search(t, false, tieredOffsets)
		var records int64
		for pages := 0; r.HasRest() && pages < 999; pages++ {
			_, stats := nextPage(t, r)
			records += stats.Records
			if stats.Bytes > readingBytes+2*turnBytes {
				t.Errorf("a page has read %d bytes", stats.Bytes)
			}
		}
		if records > tieredPartitions*tieredOffsets+4 { // the fetch with the match may come twice
			t.Errorf("the pages have read %d records", records)
		}
	})
}

func TestALaterPageReadsOnlyThePartitionsThatItShows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		topic := &tieredTopic{every: 1}
		r := topic.search(t, false, tieredOffsets)
		nextPage(t, r)

		// As if the others had come much further.
		for _, c := range r.Cursors[1:] {
			if c.NextMillis == 0 {
				t.Fatalf("partition %d has no time", c.Partition)
			}
			c.NextMillis += 5000
		}
		topic.fetches.Store(0)
		if numbers, _ := nextPage(t, r); len(numbers) != recordsPerPage || topic.fetches.Load() > 16 {
			t.Errorf("%d fetches for %v", topic.fetches.Load(), numbers)
		}
	})
}

// Turns would put off a match that is near the beginning.
func TestPartitionsTakeNoTurnsWithoutNeed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		topic := &tieredTopic{every: 501}
		roomy := topic.search(t, false, tieredOffsets)
		roomy.CacheBytes = tieredPartitions * partitionCacheBytes
		for name, r := range map[string]*Reading{"a large cache": roomy, "local records": topic.search(t, true, 500)} {
			if numbers, _ := nextPage(t, r); len(numbers) == 0 {
				t.Errorf("with %s, the first page is empty", name)
			}
		}
	})
}
