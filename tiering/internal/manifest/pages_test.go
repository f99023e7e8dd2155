package manifest

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/metadata"
)

// comparePages checks each look-up against a loop over rows, of which the first paged are not in memory.
func comparePages(t *testing.T, rows []metadata.RemoteSegment, paged int, from, upTo, ts int64) {
	t.Helper()
	p := newIndex(segmentpage.Split(0, rows[:paged]), PackRows(rows[paged:]), rows[0])
	load := func(page segmentpage.Page) (*PackedRows, error) {
		return PackRows(rows[SegmentOf(rows, page.After):][:page.Count]), nil
	}
	var since, aborting []uuid.UUID
	var gaps []bool
	newest, first := int64(-1), SegmentOf(rows, from)
	for i := first; i < len(rows); i++ {
		if rows[i].MaxTimestamp >= ts {
			since = append(since, rows[i].ID)
		}
		if rows[i].BaseOffset < upTo {
			newest = max(newest, rows[i].MaxTimestamp)
		}
		if gap := i+1 < len(rows) && rows[i].EndOffset < rows[i+1].BaseOffset; gap || rows[i].HasTxnIndex {
			aborting, gaps = append(aborting, rows[i].ID), append(gaps, gap)
		}
	}

	var gotAborting []uuid.UUID
	var gotGaps []bool
	for s, err := range p.MayAbort(load, from) {
		if err != nil {
			t.Fatal(err)
		}
		gotAborting, gotGaps = append(gotAborting, s.Row.ID), append(gotGaps, s.BeforeGap)
	}
	var followed []metadata.RemoteSegment
	for next, _ := p.Next(load, from); next != nil; next, _ = p.Next(load, TieredEnd(next)) {
		followed = append(followed, next...)
	}
	recent, _ := p.Rows(load, from)
	found, _ := p.FirstSince(load, from, ts)
	greatest, _ := p.MaxTimestamp(load, from, upTo)
	prefix, exact, _ := p.Prefix(load, first)
	gapless, to := Contiguous(rows)
	for name, ok := range map[string]bool{
		"Rows":         slices.Equal(recent, rows[min(max(first-1, 0), len(rows)-len(recent)):]),
		"Prefix":       exact >= first && slices.Equal(prefix[:exact], rows[:exact]) && TieredEnd(prefix) == to,
		"summary":      p.Count == len(rows) && p.From == rows[0].BaseOffset && p.To == to && p.Gapless == gapless,
		"Next":         slices.Equal(followed, rows[first:]),
		"Since":        (found == nil) == (since == nil) && (found == nil || found.ID == since[0]),
		"MaxTimestamp": greatest == newest,
		"MayAbort":     slices.Equal(gotAborting, aborting) && slices.Equal(gotGaps, gaps),
		"PassedGaps":   slices.Equal(p.PassedGaps(from, upTo), PassedGaps(rows, from, upTo)),
	} {
		if !ok {
			t.Fatalf("%s differs for [%d, %d) and timestamp %d", name, from, upTo, ts)
		}
	}
}

func TestPagesBehaveLikeOneSlice(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(3, 4))
	var rows []metadata.RemoteSegment
	p := PackRows(nil)
	for step := range int64(1500) {
		add := &metadata.RemoteSegment{ID: uuid.New(), MaxTimestamp: step + rnd.Int64N(200) - 100,
			HasTxnIndex: rnd.IntN(150) == 0}
		var old []uuid.UUID
		switch n := 1 + rnd.IntN(2*blockRows); {
		case len(rows) < 5*blockRows || rnd.IntN(60) > 0: // an upload, rarely after a gap
			add.BaseOffset = TieredEnd(rows) + 3*oneIf(rnd.IntN(100) == 0 || len(rows) == blockRows)
			add.EndOffset = add.BaseOffset + 2
			rows = append(rows, *add)
		case rnd.IntN(2) == 0: // retention
			add, old, rows = nil, IDsOf(rows[:n]), rows[n:]
		default: // a merge
			i := rnd.IntN(len(rows) - n + 1)
			add.BaseOffset, add.EndOffset, old = rows[i].BaseOffset, rows[i+n-1].EndOffset, IDsOf(rows[i:i+n])
			rows = slices.Replace(rows, i, i+n, *add)
		}
		for range 1 + rnd.IntN(2) {
			p = p.edit(old, add)
		}
		if !slices.Equal(p.Rows(), rows) || p.Summary != PackRows(rows).Summary {
			t.Fatalf("step %d: the edited rows differ", step)
		}
		comparePages(t, rows, min(len(rows), rnd.IntN(len(rows)+20)),
			rnd.Int64N(p.To+2), rnd.Int64N(p.To+2), rnd.Int64N(step+100))
	}
}

// Each block that is unpacked is one allocation. AllocsPerRun refuses parallel tests.
func TestFrequentWorkUnpacksNoMoreOfALongerHistory(t *testing.T) {
	allocations := func(pages int) float64 {
		rows, _ := hourly(pages*blockRows+1).LiveSegments(t.Context(), metadata.TopicPartition{}, 0, 0)
		last := rows[len(rows)-1]
		p := PackRows(rows[:len(rows)-1])
		return testing.AllocsPerRun(5, func() {
			next := p.edit(nil, &last).edit(IDsOf(rows[:1]), nil)
			next.Next(p.To / 2)
			next.MaxTimestamp(1, math.MaxInt64)
			for range next.mayAbort(0, false) {
				t.Error("no row has a transaction index")
			}
			if n := len(slices.Collect(next.Since(0, last.MaxTimestamp))) + len(next.Recent(p.To)); n > 2*blockRows {
				t.Errorf("%d rows are recent", n)
			}
		})
	}
	if young, old := allocations(20), allocations(200); old > 1.5*young {
		t.Errorf("%.0f allocations, and %.0f with ten times the history", young, old)
	}
}
