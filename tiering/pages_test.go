package tiering_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/google/uuid"

	"varve/internal/bucket/segmentpage"
	"varve/internal/store/postgres"
	"varve/internal/test/testpg"
	"varve/metadata"
	"varve/tiering"
	pages "varve/tiering/internal/manifest"
)

// A pagedStore counts the rows that it lists, and can be taken away.
type pagedStore struct {
	*postgres.Store
	url     string
	tp      metadata.TopicPartition
	catalog *pages.Catalog
	listed  atomic.Int64
	away    atomic.Bool
}

// addSegments makes segments $2 to $3 of topic $1, with ten offsets each.
const addSegments = `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset, leader_epoch,
		state, uploader, log_bytes, max_timestamp)
	SELECT gen_random_uuid(), $1, 0, 10 * i, 10 * i + 10, 0, 1, 1, 100, i FROM generate_series($2::int, $3) AS i
	ON CONFLICT DO NOTHING`

func newPagedStore(t *testing.T, segments int) *pagedStore {
	t.Helper()
	s := &pagedStore{url: testpg.URL(t), tp: metadata.TopicPartition{TopicID: uuid.New()}}
	var err error
	s.Store, err = postgres.Open(t.Context(), postgres.Config{URL: s.url})
	must(t, err)
	t.Cleanup(s.Close)
	testpg.Connect(t, s.url).Exec(t, addSegments, s.tp.TopicID, 0, segments-1)
	s.catalog = pages.NewCatalog(s)
	s.catalog.Pages = s
	return s
}

func (s *pagedStore) LiveSegments(ctx context.Context, tp metadata.TopicPartition, from int64,
	limit int) ([]metadata.RemoteSegment, error) {
	if s.away.Load() {
		return nil, errors.New("no connection")
	}
	rows, err := s.Store.LiveSegments(ctx, tp, from, limit)
	s.listed.Add(int64(len(rows)))
	return rows, err
}

// compare loads the index, and compares it with a listing of all rows.
func (s *pagedStore) compare(t *testing.T) {
	t.Helper()
	want, err := s.LiveSegments(t.Context(), s.tp, 0, 1<<20)
	must(t, err)
	x, err := s.catalog.LoadPacked(t.Context(), s.tp)
	must(t, err)
	got, err := x.Rows(s.catalog.Loader(t.Context(), s.tp), 0)
	must(t, err)
	if sum := pages.IndexOf(want).Summary; x.Summary != sum || !slices.Equal(pages.IDsOf(got), pages.IDsOf(want)) {
		t.Fatalf("%d rows with %+v, want %+v", len(got), x.Summary, sum)
	}
}

func TestPagesFollowEveryChangeOfSegments(t *testing.T) {
	t.Parallel()
	s, rnd := newPagedStore(t, 1200), rand.New(rand.NewPCG(1, 2))
	sql := testpg.Connect(t, s.url)
	const some = ` WHERE topic_id = $1 AND base_offset / 10 BETWEEN $2 AND $3`
	changes := []string{`UPDATE remote_segment SET state = 2` + some, `UPDATE remote_segment SET state = 1` + some,
		`DELETE FROM remote_segment` + some, addSegments,
		`UPDATE remote_segment SET segment_id = gen_random_uuid()` + some}
	for range 8 {
		first := rnd.IntN(1400)
		last := first + rnd.IntN(400)
		for _, change := range changes {
			sql.Exec(t, change, s.tp.TopicID, first, last)
			s.compare(t)
		}
	}
}

func TestNoPageIsStoredBesideAnOpenChange(t *testing.T) {
	t.Parallel()
	s := newPagedStore(t, 400)
	sql := testpg.Connect(t, s.url)
	sql.Exec(t, `BEGIN; UPDATE remote_segment SET state = 2 WHERE base_offset = 0`)
	s.compare(t)
	sql.Exec(t, `COMMIT`)
	s.compare(t)
}

func TestAWrongPageIsMadeAgain(t *testing.T) {
	t.Parallel()
	s := newPagedStore(t, 400)
	_, err := s.SegmentPages(t.Context(), s.tp)
	must(t, err)
	testpg.Exec(t, s.url, `UPDATE segment_page SET log_bytes = 1 WHERE after_offset = 0`)
	if _, err := s.catalog.Load(t.Context(), s.tp); !errors.Is(err, pages.ErrStalePage) {
		t.Error(err)
	}
	s.compare(t)
}

func TestHistoryIsReadByPages(t *testing.T) {
	t.Parallel()
	const segments = 600
	r, s := newRig(t, nil, 0), newPagedStore(t, 0)
	for i := range int64(segments) {
		r.append(t, 1, i, 10)
		r.seal(t)
	}
	r.upload(t)
	sql := testpg.Connect(t, s.url)
	for _, row := range r.rows.all() {
		sql.Exec(t, `INSERT INTO remote_segment (segment_id, topic_id, partition, base_offset, end_offset, leader_epoch,
				state, uploader, log_bytes, idx_bytes, log_crc32c, max_timestamp)
			VALUES ($1, $2, 0, $3, $4, 3, 1, 1, $5, $6, $7, $8)`, row.ID, r.tp.TopicID, row.BaseOffset, row.EndOffset,
			row.LogBytes, row.IdxBytes, row.LogCRC32C, row.MaxTimestamp)
	}

	for _, outage := range []bool{false, true} {
		m := tiering.New(tiering.Config{Bucket: r.bucket, Manifest: s, Ledger: s})
		reader := tiering.NewReader(m, tiering.ReaderConfig{Bucket: r.bucket})
		t.Cleanup(reader.Close)
		s.listed.Store(0)
		at, _, err := reader.OffsetForTimestamp(t.Context(), r.tp, 300, 0)
		must(t, err)
		if n := s.listed.Load(); at.Offset != 300 || n > segmentpage.MaxRows+2*segmentpage.RecentRows {
			t.Errorf("offset %d, found with %d rows", at.Offset, n)
		}
		for _, job := range m.Jobs() {
			if outage && job.Name == "manifest-cache" {
				must(t, job.RunOnce(t.Context()))
			}
		}
		s.away.Store(outage)
		if !bytes.Equal(replay(t, reader, r.tp, 0, segments, 1<<20), r.local(t, 0, segments)) {
			t.Error("the replay differs from the log")
		}
	}
}

func TestASearchByTimeSkipsOnlyPagesWithoutAMatch(t *testing.T) {
	t.Parallel()
	s := newPagedStore(t, 5*segmentpage.MaxRows+segmentpage.RecentRows)
	for _, step := range []struct {
		change string
		pages  int
	}{
		{`min_timestamp = max_timestamp`, 4},
		{`min_timestamp = 7 WHERE max_timestamp = 1100`, 3},
		{`min_timestamp = NULL WHERE max_timestamp = 800`, 2},
		{`state = 2 WHERE max_timestamp = 512`, 1},
	} {
		testpg.Exec(t, s.url, `UPDATE remote_segment SET `+step.change)
		s.compare(t)
		if got, err := s.PagesOutside(t.Context(), s.tp, 2560, 0, 7); err != nil || len(got) != step.pages {
			t.Errorf("%s: %+v, %v", step.change, got, err)
		}
	}
}
