package manifest

import (
	"context"

	"github.com/jackc/pgx/v5"

	"varve/internal/replication/rebuilt"
	"varve/internal/store/db"
	"varve/metadata"
)

// SegmentEnds returns where the segments of each of tps end.
func (s *Store) SegmentEnds(ctx context.Context,
	tps []metadata.TopicPartition) (ends map[metadata.TopicPartition]rebuilt.SegmentEnd, err error) {
	from := map[metadata.TopicPartition]int64{}
	for _, tp := range tps {
		from[tp] = 0
	}

	var live, removed []metadata.RemoteSegment
	err = s.db.View(ctx, db.BrokerOp("find the last segments"), func(ctx context.Context, tx pgx.Tx) (err error) {
		const last = ` ORDER BY end_offset DESC LIMIT 1`
		live, err = queryAbove(ctx, tx, from, `state = 1`+last)
		if err != nil {
			return err
		}
		removed, err = queryAbove(ctx, tx, from, `state = 2 AND reason = ANY ($4)`+last, metadata.RetentionReasons())
		return err
	})
	if err != nil {
		return nil, err
	}

	ends = map[metadata.TopicPartition]rebuilt.SegmentEnd{}
	for _, tp := range tps {
		ends[tp] = rebuilt.SegmentEnd{}
	}
	for i, row := range live {
		ends[row.TopicPartition] = rebuilt.SegmentEnd{Last: &live[i], Uploaded: row.EndOffset}
	}
	for _, row := range removed {
		end := ends[row.TopicPartition]
		end.Uploaded = max(end.Uploaded, row.EndOffset)
		ends[row.TopicPartition] = end
	}
	return ends, nil
}
