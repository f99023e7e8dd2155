package changelog

import (
	"context"
	"slices"

	"varve/internal/registry/changelog/logstore"
	"varve/tiering"
)

// A Problem is an object that was missing or damaged.
type Problem struct {
	Key       string
	Missing   bool
	RepairErr error // nil: it was written again from Postgres
}

// Verify checks that each published entry has its object, reads those for which sample returns true, and repairs what
// is wrong. It calls report after each batch, with that batch's problems. The caller has checked the bucket's owner.
func Verify(ctx context.Context, store logstore.Store, bucket tiering.Bucket, sample func() bool,
	report func(done, total int, problems []Problem) error) error {
	all, err := published(ctx, store)
	if err != nil || len(all) == 0 {
		return err
	}
	listed, err := list(ctx, bucket, position{})
	if err != nil {
		return err
	}

	done := 0
	for batch := range slices.Chunk(all, 2000) {
		done += len(batch)
		chosen := slices.DeleteFunc(batch, func(p position) bool { return listed[p] && !sample() })
		_, broken, err := getAll(ctx, bucket, chosen)
		if err != nil {
			return err
		}
		problems := make([]Problem, len(broken))
		err = inParallel(ctx, len(broken), func(ctx context.Context, i int) error {
			problems[i] = Problem{keyOf(broken[i]), !listed[broken[i]], upload(ctx, store, bucket, broken[i:i+1])}
			return nil
		})
		if err == nil {
			err = report(done, len(all), problems)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Drill does a restore's Fetch in a scratch database, and returns the keys of the published entries of live that it
// lacks then.
func Drill(ctx context.Context, live, scratch logstore.Store, bucket tiering.Bucket) (lacking []string, err error) {
	want, err := published(ctx, live)
	if err != nil || len(want) == 0 {
		return nil, err
	}
	if _, err := Fetch(ctx, scratch, bucket); err != nil {
		return nil, err
	}
	got, err := scratch.Positions(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range want {
		if _, found := slices.BinarySearchFunc(got, p, position.Compare); !found {
			lacking = append(lacking, keyOf(p))
		}
	}
	return lacking, nil
}

func published(ctx context.Context, store logstore.Store) ([]position, error) {
	head, err := store.Head(ctx)
	if err != nil {
		return nil, err
	}
	all, err := store.Positions(ctx)
	return slices.DeleteFunc(all, func(p position) bool { return p.After(head.Published) }), err
}
