package tiering_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"varve/commitlog/record"
	"varve/internal/base/memory"
	"varve/internal/bucket/skipindex"
	"varve/internal/config/feature"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/internal/segment"
)

const keyFilters = "varve.tier.key.filters"

var withFilters = map[string]string{keyFilters: "true", "retention.ms": "-1", "local.retention.ms": "-1"}

func (s *stack) verifyRow(row metadata.RemoteSegment) error {
	return tiering.Verify(s.t.Context(), s.bucket, &row, func(r io.Reader) io.Reader { return r })
}

func (s *stack) mayHave(row metadata.RemoteSegment, key string) bool {
	return segment.MayHaveKeys(s.t.Context(), s.bucket, &row, func(x *skipindex.Index) []uint64 {
		return []uint64{skipindex.HashKey(x.Seed(), []byte(key))}
	})
}

// wantFilter verifies a segment, and checks that it has a filter with these keys.
func (s *stack) wantFilter(row metadata.RemoteSegment, keys ...string) {
	s.t.Helper()
	must(s.t, s.verifyRow(row))
	if slices.ContainsFunc(keys, func(key string) bool { return !s.mayHave(row, key) }) {
		s.t.Errorf("the filter lacks one of %v", keys)
	}
	if s.mayHave(row, "absent") && s.mayHave(row, "missing") { // the seed is random, so one may be a false positive
		s.t.Errorf("the segment with %v has no filter", keys)
	}
}

func (s *stack) uploadKeys(stamp time.Time, keys ...string) {
	s.t.Helper()
	s.appendAt(stamp, time.Now(), keys...)
	erasingStack{stack: s}.upload()
}

func TestKeyFiltersNeedSettingAndLevel(t *testing.T) {
	t.Parallel()
	for _, s := range []*stack{startStack(t, keepLocal), startStack(t, withFilters, func(c *tiering.Config) {
		old := map[metadata.BrokerID]*metadata.Broker{2: {MaxFeatureLevel: feature.Enforced}}
		c.Image = func() *metadata.Image { return &metadata.Image{Brokers: old} }
	})} {
		now := time.Now()
		s.appendAt(now, now, "a")
		s.uploadKeys(now.Add(-time.Second), "b")
		rows, err := s.store.IndexedSegments(t.Context(), s.partition.Key(), 0, 1)
		must(t, err)
		index, err := skipindex.Open(t.Context(), s.bucket, segment.IdxKey(&rows[0].RemoteSegment),
			&rows[0].RemoteSegment)
		if !errors.Is(err, skipindex.ErrMissing) {
			must(t, err)
		}
		if row := rows[0]; *row.MinTimestamp != now.UnixMilli()-1000 || row.KeyFilter ||
			err == nil && index.HasFilter() {
			t.Errorf("minimum %d: %+v", *row.MinTimestamp, row)
		}
	}
}

// TestAnUploadGoesByTheNoteOfIngest gives a wrong minimum, which an upload that read the records would correct.
func TestAnUploadGoesByTheNoteOfIngest(t *testing.T) {
	t.Parallel()
	s, now := startStack(t, keepLocal), time.Now()
	ms := now.UnixMilli()
	_, err := s.partition.AppendScanned(record.NewBuilder().Add(ms, nil, nil).Add(ms-9, nil, nil).Build(), ms, -1, now)
	must(t, err)
	eventually(t, func() bool { return s.partition.Offsets().HighWatermark == 2 })
	erasingStack{stack: s}.upload()

	rows, err := s.store.IndexedSegments(t.Context(), s.partition.Key(), 0, 1)
	must(t, err)
	if got := *rows[0].MinTimestamp; got != ms {
		t.Errorf("the minimum is %d, want %d", got, ms)
	}
}

func TestKeyFiltersOfMerges(t *testing.T) {
	t.Parallel()
	s, now := startStack(t, withFilters), time.Now()
	for i, key := range []string{"a", "b", "c", "d"} {
		s.uploadKeys(now, key)
		s.wantFilter(s.live()[i], key)
	}
	s.ahead.Store(int64(72 * time.Hour))
	s.tier.MergeOnce(t.Context())
	s.wantFilter(s.live()[0], "a", "b", "c", "d")
}

// TestReindex has a segment of an earlier release, a new one, and a cold one.
func TestReindex(t *testing.T) {
	t.Parallel()
	s := startStack(t, keepLocal)
	for _, key := range []string{"a", "b", "c"} {
		s.uploadKeys(time.Now().Add(-time.Minute), key)
	}
	testpg.Exec(t, s.database, `UPDATE remote_segment SET min_timestamp = NULL, key_filter = NULL WHERE base_offset = 0;
		UPDATE remote_segment SET storage_class = 'GLACIER_IR' WHERE base_offset = 2`)
	want := s.inBucket()
	const reindex = "varve.tier.reindex"
	for _, step := range [][3]string{{reindex, "none", ""}, {reindex, "warm", "0"}, {keyFilters, "true", "01"},
		{reindex, "all", "2"}, {reindex, "warm", ""}} {
		before, rewritten := s.live(), ""
		s.set(step[0], step[1])
		s.tier.MergeOnce(t.Context())
		for i, row := range s.live() {
			if row.ID != before[i].ID {
				rewritten += strconv.Itoa(i)
			}
		}
		if rewritten != step[2] || !slices.Equal(s.inBucket(), want) {
			t.Fatalf("%q: the segments %q were rewritten", step, rewritten)
		}
	}
	s.wantFilter(s.live()[0], "a")
}

func TestUploadsAndKeyFiltersWaitForMemory(t *testing.T) {
	t.Parallel()
	uploads, pool := memory.NewPool(1<<20), memory.NewPool(1<<20)
	budget := memory.Budget{Uploads: uploads, KeyFilters: pool}
	s := startStack(t, withFilters, func(c *tiering.Config) { c.Memory = &budget })
	s.appendAt(time.Now(), time.Now(), "a")
	s.seal()
	pool.Charge(pool.Limit())
	uploads.Charge(uploads.Limit())
	defer s.runConcurrently()()
	eventually(t, uploads.Contended)
	uploads.Release(uploads.Limit())
	eventually(t, pool.Contended)
	pool.Release(pool.Limit())
	s.awaitLive(1)
	s.wantFilter(s.live()[0], "a")
	eventually(t, func() bool { return pool.Used()+uploads.Used() == 0 })
}

func TestKeyFiltersOfErasures(t *testing.T) {
	t.Parallel()
	s := startErasing(t, withFilters)
	s.uploadKeys(time.Now(), erasedKey)
	s.erase(s.ask())
	if s.wantFilter(s.live()[0]); s.mayHave(s.live()[0], erasedKey) {
		t.Error("the filter confirms the erased key")
	}
}

func TestKeyFiltersOfCompactedCopies(t *testing.T) {
	t.Parallel()
	l := startLedger(t, map[string]string{keyFilters: "true"})
	l.put("x", "a", "b", "a")
	l.seal()
	l.compact()
	l.runUntil(func() bool { return l.copied("uploaded") == 3 })
	l.wantFilter(l.live()[0], "a", "b")
}

// TestKeyFiltersOfNewTopics covers a copy, a fork's ending, the copy of a part, and an import.
func TestKeyFiltersOfNewTopics(t *testing.T) {
	t.Parallel()
	var owner tiering.Owner
	s, ctx := startStack(t, withFilters, func(c *tiering.Config) { owner = c.Owner }), t.Context()
	s.appendAt(time.Now(), time.Now(), "a")
	s.uploadKeys(time.Now(), "b", "c", "d")
	publisher := tiering.NewPublisher(s.bucket, owner)
	copyOf := func(from metadata.RemoteSegment) (to metadata.RemoteSegment) {
		c := metadata.SegmentCopy{From: from, To: from}
		c.To.ID, c.To.TopicPartition.TopicID = uuid.New(), metadata.TopicID{1}
		var err error
		c.To, err = publisher.CopySegment(ctx, c, "copy")
		must(t, err)
		to, err = publisher.EndCopies(ctx, c, tiering.OpenEnds{})
		must(t, err)
		return to
	}
	s.wantFilter(copyOf(s.live()[0]), "a", "d")

	branch, err := tiering.NewForker(s.bucket, s.store, time.Hour).Branch(ctx, s.live(), 0, 2, metadata.TopicID{2}, "f")
	must(t, err)
	must(t, publisher.StoreBranch(ctx, branch))
	s.wantFilter(branch.Copies[0].To, "a")
	for key, row := range map[string]metadata.RemoteSegment{"a": copyOf(branch.Copies[0].To),
		"b": branch.Copies[1].To} {
		if s.wantFilter(row, key); s.mayHave(row, "c") && s.mayHave(row, "d") {
			t.Errorf("the part with %s has its parent's keys", key)
		}
	}

	sealed, err := s.partition.Log().OpenSealedPart(0, 0, 4)
	must(t, err)
	defer sealed.Release()
	in, err := tiering.NewIncoming(uuid.New(), "import", metadata.TopicPartition{}, 0, sealed)
	must(t, err)
	in.StoreAs(s.partition.Config(), s.partition.Log().Dir(), func(err error) { t.Error(err) })
	must(t, publisher.Import(ctx, unrecordedImports{}, in))
	s.wantFilter(in.Row, "a", "d")
}

type unrecordedImports struct{}

func (unrecordedImports) AnnounceIncoming(context.Context, metadata.RemoteSegment) error { return nil }
func (unrecordedImports) CommitIncoming(context.Context, metadata.RemoteSegment) error   { return nil }

// TestDamagedKeyFilters: the segment stays readable and searchable, verification tells, and a repair helps.
func TestDamagedKeyFilters(t *testing.T) {
	t.Parallel()
	s := startStack(t, withFilters)
	s.uploadKeys(time.Now(), "a")
	for name, damage := range map[string]func(index []byte) []byte{
		"block":     func(b []byte) []byte { b[0]++; return b },
		"footer":    flipped,
		"magic":     func(b []byte) []byte { b[len(b)-1]++; return b },
		"truncated": func(b []byte) []byte { return b[:1] },
	} {
		row := s.live()[0]
		x, err := skipindex.Open(t.Context(), s.bucket, tiering.IdxKey(&row), &row)
		must(t, err)
		at := row.IdxBytes - x.Size()
		s.spoil(tiering.IdxKey(&row), func(b []byte) []byte { return append(b[:at], damage(b[at:])...) })

		_, err = segment.FetchBundle(t.Context(), s.bucket, &row)
		must(t, err)
		for _, err := range []error{s.verifyRow(row), tiering.VerifyMetadata(t.Context(), s.bucket, &row)} {
			if !errors.Is(err, skipindex.ErrDamaged) || !s.mayHave(row, "a") {
				t.Errorf("%s: %v", name, err)
			}
		}
		must(t, s.tier.RepairRemote(t.Context(), s.partition, &row))
		s.wantFilter(s.live()[0], "a")
	}
}

// An idxMeter counts the bytes that are requested of .idx objects.
type idxMeter struct {
	tiering.Bucket
	bytes int64
}

func (m *idxMeter) Get(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	if strings.HasSuffix(key, ".idx") {
		m.bytes += length
	}
	return m.Bucket.Get(ctx, key, offset, length)
}

func TestReadsLeaveOutLargeKeyFilters(t *testing.T) {
	t.Parallel()
	s := startStack(t, map[string]string{keyFilters: "true", "max.message.bytes": "10000000"})
	keys := make([]string, segment.SmallBundle/2)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	s.uploadKeys(time.Now(), keys...)
	meter := &idxMeter{Bucket: s.bucket}
	if _, err := segment.FetchBundle(t.Context(), meter, &s.live()[0]); err != nil || meter.bytes > 4<<10 {
		t.Errorf("%d bytes were read: %v", meter.bytes, err)
	}
}
