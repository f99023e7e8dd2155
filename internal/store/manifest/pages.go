package manifest

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/bucket/segmentpage"
	"varve/internal/store/db"
	"varve/metadata"
)

// summarizedRows is how many segments one transaction summarizes. Uploads may wait for it.
const summarizedRows = 4 * segmentpage.MaxRows

const pageColumns = `page_id, after_offset, base_offset, end_offset, segments, own_bytes, log_bytes, max_timestamp,
	copied, has_txn_index`

func pageFields(p *segmentpage.Page) []any {
	return []any{&p.ID, &p.After, &p.From, &p.To, &p.Count, &p.OwnBytes, &p.LogBytes, &p.Newest, &p.Copied,
		&p.HasTxnIndex}
}

// SegmentPages implements segmentpage.Store.
func (s *Store) SegmentPages(ctx context.Context, tp metadata.TopicPartition) (pages []segmentpage.Page, _ error) {
	stored, end, err := s.storedPages(ctx, tp)
	if err != nil {
		return nil, err
	}
	at := int64(0)
	for _, next := range append(stored, segmentpage.Page{After: end}) {
		for at < next.After {
			made, err := s.makePages(ctx, tp, at, next.After)
			if err != nil {
				return nil, err
			}
			if len(made) == 0 {
				break
			}
			pages, at = append(pages, made...), made[len(made)-1].To
		}
		if next.Count > 0 {
			pages, at = append(pages, next), next.To
		}
	}
	return pages, nil
}

// storedPages returns the pages that exist, and up to which offset further ones are due; 0: none are.
func (s *Store) storedPages(ctx context.Context, tp metadata.TopicPartition) (pages []segmentpage.Page, end int64,
	err error) {
	err = s.db.Query(ctx, db.SegmentOp("list pages of segments"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT `+pageColumns+` FROM segment_page
			WHERE topic_id = $1 AND partition = $2 ORDER BY end_offset`, tp.TopicID, tp.Partition)
		if err != nil {
			return err
		}
		var last segmentpage.Page
		pages, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (segmentpage.Page, error) {
			err := row.Scan(pageFields(&last)...)
			last.Gapless = last.From
			return last, err
		})
		if err != nil {
			return err
		}
		return q.QueryRow(ctx, `SELECT CASE WHEN count(*) = $5 THEN max(end_offset) ELSE 0 END
			FROM (SELECT end_offset FROM remote_segment WHERE topic_id = $1 AND partition = $2 AND state = 1
				AND end_offset > $3 ORDER BY end_offset DESC OFFSET $4 LIMIT $5) AS older`,
			tp.TopicID, tp.Partition, last.To, segmentpage.RecentRows, segmentpage.MaxRows).Scan(&end)
	})
	return pages, end, err
}

// makePages summarizes the first of the segments that end in (after, upTo]. It stores the pages unless a change may be
// under way (drop_segment_pages), or another broker was faster.
func (s *Store) makePages(ctx context.Context, tp metadata.TopicPartition, after,
	upTo int64) (pages []segmentpage.Page, err error) {
	err = s.db.Update(ctx, db.SegmentOp("summarize segments"), func(ctx context.Context, tx pgx.Tx) error {
		// A lost commit costs nothing, so readers of history need not wait for the disk or a standby.
		var locked bool
		err := tx.QueryRow(ctx, `SELECT pg_try_advisory_xact_lock('remote_segment'::regclass::int,
				(hashtext($1::uuid::text) # $2::int) & 31), set_config('synchronous_commit', 'off', true)`,
			tp.TopicID, tp.Partition).Scan(&locked, nil)
		if err != nil {
			return err
		}
		rows, err := tx.Query(ctx, `SELECT `+SegmentColumns+` FROM remote_segment WHERE topic_id = $1 AND partition = $2
			AND state = 1 AND end_offset > $3 AND end_offset <= $4 ORDER BY end_offset LIMIT $5`,
			tp.TopicID, tp.Partition, after, upTo, summarizedRows)
		if err != nil {
			return err
		}
		segments, err := pgx.CollectRows(rows, ScanSegment)
		if pages = segmentpage.Split(after, segments); err != nil || !locked {
			return err
		}

		var inserts pgx.Batch
		for i := range pages {
			inserts.Queue(`INSERT INTO segment_page (`+pageColumns+`, topic_id, partition, min_timestamp)
				SELECT $1, $2::bigint, $3, $4::bigint, $5, $6, $7, $8, $9, $10, $11::uuid, $12::int,
					(SELECT CASE WHEN count(t) = count(*) THEN min(t) END FROM (SELECT `+minTimestamp+` AS t
						FROM remote_segment AS s WHERE topic_id = $11 AND partition = $12 AND state = 1
							AND end_offset > $2 AND end_offset <= $4) AS m)
				WHERE NOT EXISTS (SELECT FROM segment_page
					WHERE topic_id = $11 AND partition = $12 AND end_offset > $2 AND after_offset < $4)`,
				append(pageFields(&pages[i]), tp.TopicID, tp.Partition)...)
		}
		return tx.SendBatch(ctx, &inserts).Close()
	})
	return pages, err
}

// DropSegmentPage implements segmentpage.Store.
func (s *Store) DropSegmentPage(ctx context.Context, tp metadata.TopicPartition, page segmentpage.Page) error {
	return s.db.Update(ctx, db.SegmentOp("drop a page of segments"), func(ctx context.Context, tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `DELETE FROM segment_page WHERE (topic_id, partition, end_offset) = ($1, $2, $3)
			AND page_id = $4`, tp.TopicID, tp.Partition, page.To, page.ID)
		return err
	})
}

// PagesOutside returns the stored pages from offset from on, as far as they follow each other without a gap and have no
// timestamp in [since, until], in ms. Only their offsets and counts are set.
func (s *Store) PagesOutside(ctx context.Context, tp metadata.TopicPartition, from, since,
	until int64) (pages []segmentpage.Summary, err error) {
	err = s.db.Query(ctx, db.TieringOp("skip pages of segments"), func(ctx context.Context, q db.Querier) error {
		rows, err := q.Query(ctx, `SELECT base_offset, end_offset, segments FROM segment_page
			WHERE topic_id = $1 AND partition = $2 AND end_offset > $3 AND (max_timestamp < $4 OR min_timestamp > $5)
			ORDER BY end_offset`, tp.TopicID, tp.Partition, from, since, until)
		if err != nil {
			return err
		}
		pages = nil
		at, p := from, segmentpage.Summary{}
		_, err = pgx.ForEachRow(rows, []any{&p.From, &p.To, &p.Count}, func() error {
			if p.From <= at {
				pages, at = append(pages, p), p.To
			}
			return nil
		})
		return err
	})
	return pages, err
}
