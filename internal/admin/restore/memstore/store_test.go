package memstore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/base/spill"
	"varve/metadata"
)

var (
	source = metadata.TopicPartition{TopicID: uuid.UUID{1}}
	fork   = metadata.TopicPartition{TopicID: uuid.UUID{2}}
	other  = metadata.TopicPartition{TopicID: uuid.UUID{3}}
)

func idOf(tp metadata.TopicPartition, n int) uuid.UUID {
	return uuid.NewSHA1(tp.TopicID, fmt.Append(nil, n))
}

// segments returns the rows of n segments of ten offsets each, in the columns of checkpoint, the last one first.
func segments(tp metadata.TopicPartition, n int) string {
	var rows strings.Builder
	for i := n - 1; i >= 0; i-- {
		shares := `\N`
		if tp == fork {
			shares = idOf(source, i).String()
		}
		fmt.Fprintf(&rows, "%s\t%s\t0\t%d\t%d\t1\t%s\n", idOf(tp, i), tp.TopicID, 10*i, 10*i+10, shares)
	}
	return rows.String()
}

// checkpoint returns one that lacks most columns, as those of earlier releases lack some.
func checkpoint(segmentRows string) *backup.Checkpoint {
	c := &backup.Checkpoint{Tables: []backup.Table{
		{Name: "topic", Columns: []string{"topic_id", "name"}},
		{Name: "partition", Columns: []string{"topic_id", "partition", "replicas"}},
		{Name: segmentTable, Rows: segmentRows,
			Columns: strings.Fields("segment_id topic_id partition base_offset end_offset state shares")}}}
	for i, tp := range []metadata.TopicPartition{source, fork, other} {
		c.Tables[0].Rows += fmt.Sprintf("%s\ttopic-%d\n", tp.TopicID, i)
		c.Tables[1].Rows += fmt.Sprintf("%s\t0\t{1,2}\n", tp.TopicID)
	}
	return c
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestOnlyWantedPartitionsAndTheirSourcesAreKept(t *testing.T) {
	t.Parallel()
	const n = 5000 // they fill many blocks of the scratch file
	ctx := t.Context()
	c := checkpoint(segments(other, n) + segments(fork, n) + segments(source, n))
	s := must(Load(ctx, nil, c, spill.InDir(t.TempDir(), nil)))
	defer s.Close()

	if loaded := must(s.LoadSegments(ctx, []metadata.TopicPartition{fork})); len(loaded) != 2 {
		t.Fatalf("loaded %v", loaded)
	}
	if rows := must(s.LiveSegments(ctx, other, 0, 1)); len(rows) > 0 {
		t.Errorf("kept %v", rows)
	}
	for i, row := range must(s.LiveSegments(ctx, fork, 0, n)) {
		if row.BaseOffset != int64(10*i) || row.Objects().ID != idOf(source, i) {
			t.Fatalf("segment %d of the fork is %+v", i, row)
		}
	}

	// A repair has uploaded the same bytes again.
	repaired := must(s.LiveSegments(ctx, source, 70, 1))[0]
	edit := metadata.SegmentEdit{Partition: source, Remove: []uuid.UUID{repaired.ID}}
	repaired.ID = uuid.UUID{4}
	edit.Add = []metadata.RemoteSegment{repaired}
	if must(s.AdoptEdit(ctx, metadata.SegmentEdit{Partition: source, Add: edit.Add})) {
		t.Error("two live segments have the same offsets")
	}
	must(s.AdoptEdit(ctx, edit))
	if row := must(s.LiveSegments(ctx, fork, 70, 1))[0]; row.Objects().ID != repaired.ID {
		t.Errorf("the fork shares %s", row.Objects().ID)
	}
}

func FuzzSegmentRows(f *testing.F) {
	f.Add(segments(source, 2) + segments(fork, 2))
	f.Add("a\tb\n")
	f.Fuzz(func(t *testing.T, rows string) {
		s := must(Load(t.Context(), nil, checkpoint(rows), nil))
		defer s.Close()
		if _, err := s.LoadSegments(t.Context(), []metadata.TopicPartition{fork}); err == nil {
			must(s.LiveSegments(t.Context(), fork, 0, 10))
		}
	})
}
