package topiccopy

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/client/kafkaops"
)

// beginSnapshot follows beginning.
func (c *copier) beginSnapshot(ctx context.Context, source kafkaops.LogRange) {
	cfg := c.source
	cfg.MaxKeys /= partitionsAtOnce
	_, hasStart := c.StartOffsets[c.partition]
	switch {
	case c.File != nil:
	case c.resumes:
		cfg.Resumes = &c.began.resumption
	case !c.Append && c.at < c.end: // nothing tells what the earlier runs have met
		cfg.Resumes = &kafkaops.Resumption{}
	case c.Append && hasStart:
		cfg.Resumes = c.resumptionAt(ctx, cfg, source, c.next)
	}

	// Other producers' keys would look like missed deletions, so the target is asked only if nothing else knows.
	if !c.Append || cfg.Resumes != nil {
		cfg.Result = c.eachCopy
	}
	cfg.Remedy = "copy into a new topic, or delete these keys in the source once more and repeat the command, " +
		"which names any further ones"
	c.snapshot = kafkaops.NewSnapshot(cfg)
}

// eachCopy is a kafkaops.SnapshotConfig.Result.
func (c *copier) eachCopy(ctx context.Context, visit func(*kgo.Record)) error {
	isExpired, err := c.findExpired(ctx)
	if err != nil {
		return err
	}
	log, err := c.to.LogRange(ctx, true)
	if err != nil {
		return err
	}

	target := cursor{from: c.to, end: log.End, committed: true}
	return target.each(ctx, log.Start, func(r *kgo.Record) (bool, error) {
		if isExpired(r) {
			r.Value = nil
		}
		visit(r)
		return true, nil
	})
}

// findExpired returns a test for the copies whose originals retention has removed. A target may keep those.
func (c *copier) findExpired(ctx context.Context) (func(*kgo.Record) bool, error) {
	log, err := c.from.LogRange(ctx, true)
	if err != nil || log.Start <= c.began.logStart || !c.source.Compaction.Deletes {
		return func(*kgo.Record) bool { return false }, err
	}
	first, err := (&cursor{from: c.from, end: log.End, committed: true}).seek(ctx, log.Start)
	return func(r *kgo.Record) bool { return first == nil || !r.Timestamp.After(first.Timestamp) }, err
}

var errMayLackDeletions = errors.New("compaction may have removed tombstones before they were copied, so the " +
	"target may have deleted keys, which later runs do not report: compare the keys of both topics, and keep the " +
	"source's delete.retention.ms above the time between runs")

// explainDoubt returns the result of a run that has copied all, and whose snapshot has ended with err.
func (c *copier) explainDoubt(err error) error {
	isAboutDeletions := errors.Is(err, kafkaops.ErrMissedDeletions) || errors.Is(err, kafkaops.ErrUncheckedDeletions)
	if !c.Append || !isAboutDeletions {
		return err
	}

	// No later run could tell the keys of other producers from the deleted ones, so it would fail for ever.
	c.snapshot.Accept()
	return errMayLackDeletions
}
