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
	if cfg.Compaction.Deletes {
		cfg.Remedy += ". They may only have expired: to keep them in the target, run it once with --append"
	}
	c.snapshot = kafkaops.NewSnapshot(cfg)
}

// eachCopy is a kafkaops.SnapshotConfig.Result. It also has the keys that retention may have removed from the source,
// because nothing tells those from deleted ones.
func (c *copier) eachCopy(ctx context.Context, visit func(*kgo.Record)) error {
	log, err := c.to.LogRange(ctx, true)
	if err != nil {
		return err
	}

	target := cursor{from: c.to, end: log.End, committed: true}
	return target.each(ctx, log.Start, func(r *kgo.Record) (bool, error) {
		visit(r)
		return true, nil
	})
}

var errMayLackDeletions = errors.New("the source may have removed tombstones before they were copied, so the " +
	"target may have deleted keys, which later runs do not report: compare the keys of both topics, and keep the " +
	"source's delete.retention.ms and retention above the time between runs")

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
