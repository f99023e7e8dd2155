package kafkaops

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A changelog has a key at each offset, or "" where compaction has removed one. A fetch returns one offset.
type changelog struct {
	keys    []string
	fetches int
	before  func(l *changelog, offset int64) // a fetch; may be nil
}

func (l *changelog) Range(context.Context, PartitionInfo) LogRange {
	return LogRange{End: int64(len(l.keys))}
}

func (l *changelog) Fetch(_ context.Context, _ PartitionInfo, offset int64) (Fetched, error) {
	l.fetches++
	if l.before != nil {
		l.before(l, offset)
	}
	if l.keys[offset] == "" {
		return Fetched{Next: offset + 1, HasGaps: true}, nil
	}
	return Fetched{Next: offset + 1, Records: []*kgo.Record{{Key: []byte(l.keys[offset]), Offset: offset}}}, nil
}

func newChangelog(size int, wanted ...int) *changelog {
	l := &changelog{}
	for range size {
		l.keys = append(l.keys, "other")
	}
	for _, offset := range wanted {
		l.keys[offset] = "wanted"
	}
	return l
}

// wantLast fails the test unless the search finds the key at an offset; -1: nowhere.
func wantLast(t *testing.T, l *changelog, skipper *Skipper, want int64) {
	t.Helper()
	matches := func(r *kgo.Record) (bool, error) { return string(r.Key) == "wanted", nil }
	found, err := LastSearch{l, skipper, matches}.Find(t.Context(), []Span{{End: int64(len(l.keys))}})
	got := int64(-1)
	if len(found) > 0 {
		got = found[0].Offset
	}
	if err != nil || got != want {
		t.Errorf("found offset %d, want %d: %v", got, want, err)
	}
}

func TestTheLastRecordIsFoundFromTheEnd(t *testing.T) {
	t.Parallel()
	wantLast(t, newChangelog(0), nil, -1)
	wantLast(t, newChangelog(5000), nil, -1)
	wantLast(t, newChangelog(5000, 0), nil, 0)

	near, far := newChangelog(5000, 7, 4990, 4991), newChangelog(5000, 7, 8)
	wantLast(t, near, nil, 4991)
	index := func(_ context.Context, _ Search, spans []Span) ([]Candidates, error) {
		return []Candidates{{Ranges: []Candidate{{First: 0, End: 100}}, Next: spans[0].End}}, nil
	}
	wantLast(t, far, NewSkipper(index, Search{Keys: [][]byte{[]byte("wanted")}}), 8)
	if near.fetches > firstStep || far.fetches > 100 {
		t.Errorf("%d and %d offsets were read", near.fetches, far.fetches)
	}
}

// Three times, the key is written again and compacted just before the search gets to its record.
func TestAKeyThatCompactionMovesIsNotMissed(t *testing.T) {
	t.Parallel()
	l := newChangelog(10, 2, 5)
	l.before = func(l *changelog, offset int64) {
		if offset >= 5 && l.keys[offset] == "wanted" && len(l.keys) < 13 {
			l.keys[offset] = ""
			l.keys = append(l.keys, "wanted")
		}
	}
	wantLast(t, l, nil, 12)
}
