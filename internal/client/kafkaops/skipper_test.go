package kafkaops

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

// pagedIndex has the same matches in each partition. A page ends at the first match of the first span.
func pagedIndex(matches []int64) Index {
	return func(_ context.Context, _ Search, spans []Span) (found []Candidates, _ error) {
		for _, span := range spans {
			found = append(found, Candidates{Next: span.First})
		}
		found[0].Next = spans[0].End
		if i, _ := slices.BinarySearch(matches, spans[0].First); i < len(matches) && matches[i] < spans[0].End {
			found[0] = Candidates{[]Candidate{{matches[i], matches[i] + 1, true}}, matches[i] + 1}
		}
		return found, nil
	}
}

var keySearch = Search{Keys: [][]byte{{'k'}}}

func TestSkipperStopsAtEachCandidate(t *testing.T) {
	t.Parallel()
	const end = 100 * firstWindow
	for seed := range uint64(100) {
		random, backward := rand.New(rand.NewPCG(seed, 0)), seed%2 == 0
		var matches, read []int64
		for range random.IntN(40) { // at the edges of windows
			matches = append(matches, (random.Int64N(100)*firstWindow+end-1+random.Int64N(3))%end)
		}
		slices.Sort(matches)
		matches = slices.Compact(matches)

		s, skipped := NewSkipper(pagedIndex(matches), keySearch), 0
		spans := []Span{{End: end}, {End: end}}
		spans[1].Partition = 1
		for len(read) <= len(matches) {
			err := s.Skip(t.Context(), spans, backward, func(n int) { skipped += n })
			if err != nil || spans[0].First != spans[1].First || spans[0].End != spans[1].End {
				t.Fatalf("seed %d: %v, %v", seed, spans, err)
			}
			if spans[0].First == spans[0].End {
				break
			}
			if backward {
				spans[0].End, spans[1].End = spans[0].End-1, spans[1].End-1
				read = slices.Insert(read, 0, spans[0].End)
			} else {
				read = append(read, spans[0].First)
				spans[0].First, spans[1].First = spans[0].First+1, spans[1].First+1
			}
		}
		if !slices.Equal(read, matches) || skipped != 2*(end-len(matches)) {
			t.Fatalf("seed %d: read %v and skipped %d, want %v", seed, read, skipped, matches)
		}
	}
}

func TestSkipperSkipsOnlyWhatWasLookedUp(t *testing.T) {
	t.Parallel()
	down := errors.New("down")
	s := NewSkipper(func(_ context.Context, _ Search, spans []Span) ([]Candidates, error) {
		if spans[0].First > 0 {
			return nil, down
		}
		return []Candidates{{Next: 10}}, nil
	}, keySearch)
	spans := []Span{{End: 100}}
	if err := s.Skip(t.Context(), spans, false, func(int) {}); !errors.Is(err, down) || spans[0].First != 10 {
		t.Errorf("%v, %v", spans, err)
	}
}
