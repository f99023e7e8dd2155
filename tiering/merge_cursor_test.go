package tiering_test

import (
	"bytes"
	"context"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/internal/segment"
)

// classBucket remembers the storage classes of objects.
type classBucket struct {
	tiering.Bucket
	classes sync.Map
}

func (b *classBucket) Put(ctx context.Context, key string, body io.ReaderAt, o tiering.PutOptions) error {
	b.classes.Store(key, o.StorageClass)
	o.StorageClass = ""
	return b.Bucket.Put(ctx, key, body, o)
}

func (b *classBucket) Stat(ctx context.Context, key string) (tiering.ObjectInfo, error) {
	info, err := b.Bucket.Stat(ctx, key)
	if class, ok := b.classes.Load(key); ok {
		info.StorageClass = class.(string)
	}
	return info, err
}

// startFifths uploads six segments, of which five make a whole one. Then twelve years pass.
func startFifths(t *testing.T, class string) (*stack, *classBucket) {
	t.Helper()
	b := &classBucket{}
	s := startStack(t, map[string]string{"retention.ms": "-1", "segment.bytes": "1048576",
		"varve.tier.compression": "none", "varve.tier.storage.class": class},
		func(c *tiering.Config) { b.Bucket, c.Bucket = c.Bucket, b })
	for range 6 {
		s.produce(200_000)
	}
	s.awaitLive(6)
	s.ahead.Store(int64(12 * 365 * 24 * time.Hour))
	return s, b
}

func TestSegmentsAreMergedBeforeTheyTurnCold(t *testing.T) {
	t.Parallel()
	s, _ := startFifths(t, "GLACIER_IR")
	s.tier.MergeOnce(t.Context())
	if live := s.live(); len(live) != 2 || !live[0].IsCold() || !live[1].IsCold() {
		t.Errorf("want a result and a leftover, both cold: %+v", live)
	}
}

func TestObjectsThatALifecycleRuleMovedAreNotMerged(t *testing.T) {
	t.Parallel()
	s, b := startFifths(t, "")
	b.classes.Store(tiering.LogKey(&s.live()[0]), "GLACIER_IR")
	if s.tier.MergeOnce(t.Context()); len(s.live()) != 6 {
		t.Errorf("live: %+v", s.live())
	}
}

// rowCounter counts the rows that are read.
type rowCounter struct {
	tiering.Manifest
	rows atomic.Int64
}

func (c *rowCounter) LiveSegments(ctx context.Context, tp metadata.TopicPartition, from int64,
	limit int) ([]metadata.RemoteSegment, error) {
	rows, err := c.Manifest.LiveSegments(ctx, tp, from, limit)
	c.rows.Add(int64(len(rows)))
	return rows, err
}

// A fork's segments are passed, and not read again by the next leader, until the fork lets go of some.
func TestTheMergeCursorReturnsToWhatAForkReleases(t *testing.T) {
	t.Parallel()
	read := &rowCounter{}
	s := startMerging(t, func(c *tiering.Config) { read.Manifest, c.Manifest = c.Manifest, read })
	testpg.Exec(t, s.database, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset,
		leader_epoch, state, uploader, shares) SELECT gen_random_uuid(), gen_random_uuid(), 0, base_offset, end_offset,
		0, 1, 1, segment_id FROM remote_segment`)
	s.allow()
	s.tier.MergeOnce(t.Context())

	s.raiseEpochs()
	s.run("upload")
	read.rows.Store(0)
	if s.tier.MergeOnce(t.Context()); len(s.live()) != 7 || read.rows.Load() > 2 {
		t.Errorf("%d rows were read; live: %+v", read.rows.Load(), s.live())
	}

	testpg.Exec(t, s.database, `UPDATE remote_segment SET state = 3 WHERE shares IS NOT NULL AND base_offset > 0`)
	s.years.Add(1)
	if s.tier.MergeOnce(t.Context()); len(s.live()) != 2 {
		t.Errorf("live: %+v", s.live())
	}
}

func TestNoMergeBeginsDuringAnErasure(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	testpg.Exec(t, s.database, `INSERT INTO erasure (erasure_id, topic_id, topic, keys, salt, sums, dry_run, asked_by)
		SELECT gen_random_uuid(), topic_id, 'events', 0, '', '', false, '' FROM topic`)
	s.allow()
	for _, want := range []int{7, 1} {
		if s.tier.MergeOnce(t.Context()); len(s.live()) != want {
			t.Errorf("want %d segments: %+v", want, s.live())
		}
		testpg.Exec(t, s.database, `UPDATE erasure SET done_at = now()`)
	}
}

// What a clone needs of a deleted input is found in the result, and the other way round. Other bytes are refused.
func TestInputsAreFoundInTheResult(t *testing.T) {
	t.Parallel()
	s := startMerging(t)
	s.allow()
	s.tier.MergeOnce(t.Context())
	var got bytes.Buffer
	extract := func(row metadata.RemoteSegment) bool {
		_, err := segment.ExtractTo(t.Context(), s.bucket, &row, func() io.Writer { got.Reset(); return &got })
		return err == nil && bytes.Equal(got.Bytes(), s.read(row.BaseOffset, row.EndOffset))
	}
	merged := s.live()[0]
	if !extract(merged) || !segment.IsJoinOf(&merged, s.before) {
		t.Error("the inputs do not make the result")
	}

	s.awaitMerged()
	for i, open := range []int{2, 1, 1, 0, 0, 0, 0} {
		row := &s.before[i]
		state, err := segment.StateInSource(t.Context(), s.bucket, row)
		must(t, err)
		txns, err := segment.OpenTransactions(row, state)
		if err != nil || len(txns) != open || !extract(*row) {
			t.Errorf("segment %d: open transactions %v, %v", i, txns, err)
		}
		if row.LogCRC32C++; extract(*row) || segment.IsJoinOf(&merged, s.before) {
			t.Errorf("segment %d: other bytes are accepted", i)
		}
	}
}
