package buckets

import (
	"context"

	"github.com/google/uuid"

	"varve/internal/base/progress"
	"varve/internal/bucket/objstore"
	"varve/internal/store/postgres"
	"varve/metadata"
	"varve/tiering"
)

// FindMissing names records that Postgres has in the bucket and b lacks, or returns "". Tables, schemas and backups
// can be written again.
func FindMissing(ctx context.Context, store *postgres.Store, b objstore.Bucket, cluster uuid.UUID) (string, error) {
	ends, err := store.TailEnds(ctx)
	if err != nil {
		return "", err
	}
	step := progress.Begin(ctx, "checking the partitions in a copy of the bucket", len(ends))
	defer step.End()
	for tp := range ends {
		if key, err := findMissingSegment(ctx, store, b, tp); key != "" || err != nil {
			return "the object " + key, err
		}
		step.Add(1)
	}

	tails, err := tiering.ReadReplayIndex(ctx, tiering.ReplayConfig{Bucket: b, Cluster: cluster,
		Rank:   func(uuid.UUID) (int, bool) { return 0, true },
		Wanted: func(tp metadata.TopicPartition) bool { return ends[tp] > 0 }})
	if err != nil {
		return "", err
	}
	for tp, end := range ends {
		if leader := tails.LastLeader(tp); end > 0 && (leader == nil || leader.End < end) {
			return "the latest tail objects", nil
		}
	}
	return "", nil
}

// findMissingSegment returns the key of a live object of tp that b lacks, unless it is known to be lost.
func findMissingSegment(ctx context.Context, store *postgres.Store, b objstore.Bucket,
	tp metadata.TopicPartition) (string, error) {
	const page = 1000
	listed := map[string]bool{}
	err := b.List(ctx, tiering.PartitionPrefix(tp), "", func(o objstore.ObjectInfo) bool {
		listed[o.Key] = true
		return true
	})
	if err != nil {
		return "", err
	}
	lost, err := store.ReportedSegments(ctx, tp.TopicID)
	if err != nil {
		return "", err
	}

	for from := int64(-1); ; {
		rows, err := store.LiveSegments(ctx, tp, from, page)
		if err != nil || len(rows) == 0 {
			return "", err
		}
		from = rows[len(rows)-1].EndOffset
		for _, row := range rows {
			for _, key := range []string{tiering.LogKey(&row), tiering.IdxKey(&row)} {
				if _, isLost := lost[row.ID]; listed[key] || isLost {
					continue
				}
				if found, err := has(ctx, b, key); !found { // those of forks and clones lie elsewhere
					return key, err
				}
			}
		}
	}
}
