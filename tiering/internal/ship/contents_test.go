package ship

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"varve/metadata"
	"varve/tiering/internal/tail"
)

// Partitions are written at very different rates. Their segments follow, and are sometimes forgotten.
func TestASummaryNamesEveryObjectWithRecordsBehindCovered(t *testing.T) {
	t.Parallel()
	random, now := rand.New(rand.NewPCG(1, 2)), time.Unix(1e9, 0)
	var c contents
	var objects []*tail.Object
	var ends, covered [8]int64
	for range 1500 {
		now = now.Add(time.Minute)
		o := &tail.Object{}
		if wanted, _ := c.wantsSummary(false); wanted {
			o.Summary = c.summary(now)
			checkSummary(t, o.Summary, objects)
		}
		for p := range ends {
			if random.IntN(1<<p) == 0 {
				s := tail.Slice{Partition: int32(p), BaseOffset: ends[p], EndOffset: ends[p] + random.Int64N(3)}
				s.Committed = s.EndOffset + random.Int64N(2)
				o.Slices, ends[p] = append(o.Slices, s), s.EndOffset
			}
			if random.IntN(50) == 0 {
				covered[p] = max(ends[p]-random.Int64N(100), 0)
			}
		}
		c.note(o, func(tp metadata.TopicPartition) int64 { return covered[tp.Partition] }, now)
		objects = append(objects, o)
	}
	if objects[summaryInterval-1].Summary == nil || c.summary(now).From == 0 {
		t.Error("there was no summary, or no partition was forgotten")
	}
}

func checkSummary(t *testing.T, summary *tail.Summary, objects []*tail.Object) {
	t.Helper()
	for sequence := summary.From; sequence < int64(len(objects)); sequence++ {
		for _, s := range objects[sequence].Slices {
			i := slices.IndexFunc(summary.Partitions, func(l tail.Location) bool { return l.Key() == s.Key() })
			if i < 0 {
				t.Fatalf("%+v lacks %+v", summary, s)
			}
			l, end := summary.Partitions[i], max(s.EndOffset, s.Committed)
			hasObject := func(r [2]int64) bool { return r[0] <= sequence && sequence <= r[1] }
			named := slices.ContainsFunc(l.Ranges, hasObject)
			if l.Last < sequence || s.BaseOffset < s.EndOffset && (end > l.End || end > l.Covered && !named) {
				t.Fatalf("%+v does not account for %+v in object %d", l, s, sequence)
			}
		}
	}
}

func TestAnUploadReleasesAllButTheLastObjects(t *testing.T) {
	t.Parallel()
	var c contents
	for objects := int64(1); objects <= 3000; objects++ {
		c.note(&tail.Object{Slices: []tail.Slice{{BaseOffset: objects - 1, EndOffset: objects}}},
			func(metadata.TopicPartition) int64 { return 0 }, time.Time{})
		if objects%1000 != 0 {
			continue
		}
		if age := c.cover(metadata.TopicPartition{}, objects-10); age < 10 || age > 40 {
			t.Errorf("the last 10 records are in %d objects", age)
		}
	}
}

func TestABusyStreamWithStatesHasSummariesSooner(t *testing.T) {
	t.Parallel()
	o := &tail.Object{Slices: []tail.Slice{{Batches: make([]byte, summaryBytes/2)}}}
	for hasStates, want := range map[bool]int{false: summaryInterval - 1, true: 2 + stateLead} {
		c := &contents{hasStates: hasStates}
		before := 0
		for ; c.untilSummary() > 0; before++ {
			c.note(o, func(metadata.TopicPartition) int64 { return 0 }, time.Time{})
		}
		if wanted, _ := c.wantsSummary(false); !wanted || before != want {
			t.Errorf("states %t: a summary is wanted (%t) after %d objects, want %d", hasStates, wanted, before, want)
		}
	}
}
