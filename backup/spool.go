package backup

import (
	"context"
	"errors"
	"time"

	"varve/internal/base/progress"
	"varve/internal/base/spill"
)

const (
	// partTimeout bounds the upload of one part.
	partTimeout = 10 * time.Minute
	// recheckAfter is how long a checkpoint may take before its writer asks again whether it is on duty.
	recheckAfter = 10 * time.Second
)

// A spool holds the new parts of a checkpoint until the database's snapshot has ended: Postgres cannot vacuum
// meanwhile, so the snapshot must not wait for the bucket.
type spool struct {
	cfg    *Config
	buffer spill.Buffer
	keys   []string
	blocks []spill.Block // one for each of keys
	warned bool
}

// add takes over a part. Without disk space it uploads the part at once: a long snapshot is better than no backup.
func (s *spool) add(ctx context.Context, key string, data []byte) error {
	block, err := s.buffer.Add(data)
	if err == nil {
		s.keys, s.blocks = append(s.keys, key), append(s.blocks, block)
		return nil
	}
	if !s.warned {
		s.warned = true
		s.cfg.Logger.Warn("the backup holds its snapshot of Postgres while it uploads", "error", err,
			"hint", "free space in a log directory: vacuum waits for the bucket meanwhile")
	}
	return s.put(ctx, key, data)
}

func (s *spool) put(ctx context.Context, key string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	return put(ctx, s.cfg.Bucket, key, data)
}

// upload returns nil when the bucket has all parts. It calls beforePart, unless that is nil, and stops at its error.
func (s *spool) upload(ctx context.Context, beforePart func() error) error {
	step := progress.Begin(ctx, "uploading the parts of a backup", len(s.keys))
	defer step.End()
	for i, key := range s.keys {
		data, err := s.buffer.Read(s.blocks[i])
		if err == nil && beforePart != nil {
			err = beforePart()
		}
		if err == nil {
			err = s.put(ctx, key, data)
		}
		if err != nil {
			return err
		}
		step.Add(1)
	}
	return nil
}

// recheck returns an error if c, which took that long, must not be written any more. Another broker or cluster may
// have come on duty, and may even have swept parts that no index names.
func (w *Writer) recheck(ctx context.Context, c *Checkpoint, took time.Duration) error {
	if took < recheckAfter {
		return nil
	}
	if took >= unfinished/2 {
		for _, part := range c.parts() {
			if _, err := w.cfg.Bucket.Stat(ctx, part.Key); err != nil {
				return err
			}
		}
	}
	return w.checkDuty(ctx)
}

func (w *Writer) checkDuty(ctx context.Context) error {
	if w.cfg.OnDuty != nil && !w.cfg.OnDuty(ctx) {
		return errors.New("another broker writes the backups now")
	}
	return w.cfg.ProveOwnership(ctx)
}
