package backup_test

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"varve/backup"
	"varve/internal/store/postgres"
	"varve/internal/test/testenv"
	"varve/internal/test/testpg"
	"varve/metadata"
)

// TestADrillSaysWhatWouldBeLost: the bucket has two records of a log of nine. Since the backup one
// group has gone on, one has begun, and one has not moved. If the leader does not tell the end of
// the log, the groups' offsets say how far it goes at least.
func TestADrillSaysWhatWouldBeLost(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	const topic = "flüge\t\\N\n"
	r := newRig(t)
	commit := func(offsets string) {
		testpg.Exec(t, r.url, `WITH given (id, off) AS (VALUES `+offsets+`),
			made AS (INSERT INTO grp (group_id, shard) SELECT id::bytea, 0 FROM given ON CONFLICT DO NOTHING)
			INSERT INTO grp_offset SELECT id::bytea, topic_id, 0, off, 0, '', now() FROM given, topic
			ON CONFLICT (group_id, topic_id, partition) DO UPDATE SET off = excluded.off`)
	}
	r.addSegment(t, 0)
	commit(`('busy', 4), ('idle', 1)`)
	r.save(t)
	r.addSegment(t, 1)
	commit(`('busy', 7), ('new', 2)`)

	setbacks := []backup.Setback{{Group: "busy", Topic: topic, Now: 7, Restored: 4, WithoutDisks: 2},
		{Group: "new", Topic: topic, Now: 2, Restored: backup.NoOffset, WithoutDisks: backup.NoOffset}}

	for tail, ends := range map[backup.Tail]map[metadata.TopicPartition]int64{
		{Topic: topic, From: 2, End: 9}:                {r.topic: 9},
		{Topic: topic, From: 2, End: 7, AtLeast: true}: nil,
	} {
		out := r.drillWithEnds(t, ends)
		if !slices.Equal(out.Tails, []backup.Tail{tail}) || !slices.Equal(out.Setbacks, setbacks) {
			t.Errorf("%+v, want %+v and %+v", out.Loss, tail, setbacks)
		}
	}
}

// drillWithEnds runs a drill to which leaders tell these ends of their logs. It must find no fault.
func (r *rig) drillWithEnds(t *testing.T, ends map[metadata.TopicPartition]int64) backup.Outcome {
	t.Helper()
	beside := func(ctx context.Context) (backup.Scratch, error) {
		schema, err := postgres.NewScratch(ctx, r.url)
		if err != nil {
			return nil, err
		}
		return scratch{postgres.Refill{URL: schema.URL}, schema}, nil
	}
	drill := backup.Drill{Bucket: r.bucket, Live: r.store, Scratch: beside, Logger: slog.New(slog.DiscardHandler),
		LogEnds: func(context.Context) map[metadata.TopicPartition]int64 { return ends }}
	out, err := drill.Run(t.Context(), time.Now())
	if err != nil || len(out.Findings) > 0 {
		t.Fatal(err, out.Findings)
	}
	return out
}

// TestADrillNamesGaps: uploads have passed two ranges. The log start has reached the first one.
func TestADrillNamesGaps(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.addSegment(t, 2)
	r.save(t)
	r.addSegment(t, 5)
	testpg.Exec(t, r.url, `UPDATE partition SET log_start_offset = 1`)

	var got []int64
	for _, tail := range r.drillWithEnds(t, map[metadata.TopicPartition]int64{r.topic: 9}).Tails {
		got = append(got, tail.From, tail.End)
	}
	if want := []int64{1, 2, 3, 5, 6, 9}; !slices.Equal(got, want) {
		t.Errorf("the lost ranges have the borders %v, want %v", got, want)
	}
}
