package manifest

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/metadata"
)

// lister answers look-ups one after the other: each says that it has begun, and returns what it is
// given.
type lister struct {
	asked   chan struct{}
	answers chan []metadata.RemoteSegment
}

func (l lister) LiveSegments(ctx context.Context, _ metadata.TopicPartition, _ int64, _ int) ([]metadata.RemoteSegment,
	error) {
	l.asked <- struct{}{}
	rows, ok := <-l.answers
	if !ok {
		return nil, errors.New("no answer")
	}
	return rows, nil
}

// TestALookUpNeverHidesAChange: what became live, or was doomed, while the manifest was asked is in
// the catalog afterwards, whatever the answer says; and what the answer has already is there once.
func TestALookUpNeverHidesAChange(t *testing.T) {
	t.Parallel()
	segment := func(base int64) metadata.RemoteSegment {
		return metadata.RemoteSegment{ID: uuid.New(), BaseOffset: base, EndOffset: base + 10}
	}
	a := segment(0)
	b := segment(10)
	c := segment(20)
	tp := a.TopicPartition
	for _, test := range []struct {
		name          string
		change        func(*Catalog)
		before, after []metadata.RemoteSegment // the manifest's answers
		want          []metadata.RemoteSegment
	}{
		{"uploaded", func(k *Catalog) { k.replace(nil, c) }, []metadata.RemoteSegment{a, b},
			[]metadata.RemoteSegment{a, b, c}, []metadata.RemoteSegment{a, b, c}},
		{"doomed", func(k *Catalog) { k.Remove(tp, []uuid.UUID{a.ID}) }, []metadata.RemoteSegment{a, b},
			[]metadata.RemoteSegment{b}, []metadata.RemoteSegment{b}},
		{"another leader", func(k *Catalog) { k.Forget(tp) }, []metadata.RemoteSegment{a},
			[]metadata.RemoteSegment{a, b}, []metadata.RemoteSegment{a, b}},
	} {
		l := lister{make(chan struct{}), make(chan []metadata.RemoteSegment)}
		k := NewCatalog(l)
		type answer struct {
			rows []metadata.RemoteSegment
			err  error
		}
		got := make(chan answer)

		// The change comes while the manifest is asked.
		go func() { rows, err := k.Load(t.Context(), tp); got <- answer{rows, err} }()
		<-l.asked
		test.change(k)
		l.answers <- test.before

		select {
		case <-l.asked: // it is looked up again
			l.answers <- test.after
		case first := <-got:
			t.Errorf("%s: an answer from before counts: %+v", test.name, first)
			continue
		}
		if have := <-got; have.err != nil || !slices.Equal(have.rows, test.want) {
			t.Errorf("%s: %+v", test.name, have)
		}

		k.replace(nil, test.want[len(test.want)-1]) // the commit's own note comes late
		if rows, _ := k.Packed(tp); rows == nil || !slices.Equal(rows.Outline(), test.want) {
			t.Errorf("%s: the catalog has %+v", test.name, rows)
		}
	}
}

// TestReadersGoOnWithWhatIsDoubted: while Postgres is away nobody can look up what became of a
// change, and cold reads need not wait for that.
func TestReadersGoOnWithWhatIsDoubted(t *testing.T) {
	t.Parallel()
	l := lister{make(chan struct{}, 10), make(chan []metadata.RemoteSegment, 10)}
	k := NewCatalog(l)
	tp := metadata.TopicPartition{}
	rows := []metadata.RemoteSegment{{EndOffset: 10}}
	l.answers <- rows
	if _, err := k.Load(t.Context(), tp); err != nil {
		t.Fatal(err)
	}
	k.Invalidate(tp)
	if got, _ := k.Packed(tp); got == nil || !slices.Equal(got.Outline(), rows) {
		t.Error("a reader has", got)
	}
	l.answers <- nil
	if got, err := k.EnsurePacked(t.Context(), tp); err != nil || got.Count != 0 {
		t.Error("a change goes by what is doubted:", got, err)
	}
	if got, err := k.EnsurePacked(t.Context(), tp); err != nil || got.Count != 0 || len(l.asked) != 2 {
		t.Error("doubts outlive the answer:", got, err, len(l.asked))
	}
}

// TestLookUpsTakeTurns: there is one look-up of a partition at a time, so that an older answer
// cannot come last; who only wants what is there shares it.
func TestLookUpsTakeTurns(t *testing.T) {
	t.Parallel()
	l := lister{make(chan struct{}), make(chan []metadata.RemoteSegment)}
	k := NewCatalog(l)
	done := make(chan error)
	go func() { _, err := k.Load(t.Context(), metadata.TopicPartition{}); done <- err }()
	<-l.asked
	for range 3 {
		go func() { _, err := k.EnsurePacked(t.Context(), metadata.TopicPartition{}); done <- err }()
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := k.Load(gone, metadata.TopicPartition{}); !errors.Is(err, context.Canceled) {
		t.Errorf("who gives up waits on: %v", err)
	}
	l.answers <- nil
	for range 4 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}
