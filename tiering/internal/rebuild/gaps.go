package rebuild

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/tier"
)

// gapOf returns the gap at the log start, or else the one between the bucket's end and the local
// log. Without a gap, from equals to.
func gapOf(rows []metadata.RemoteSegment, o replica.Offsets) manifest.Gap {
	// Consumers can read from the first offset that either tier has.
	first := o.LocalStart
	if i := manifest.SegmentOf(rows, o.LogStart); i < len(rows) {
		first = min(first, rows[i].BaseOffset)
	}
	if first > o.LogStart {
		return manifest.Gap{From: o.LogStart, To: first}
	}

	end := max(manifest.TieredEnd(rows), o.LogStart)
	return manifest.Gap{From: end, To: max(end, o.LocalStart)}
}

// GapStore is what a GapCloser needs of Postgres. internal/store/postgres documents the methods.
type GapStore interface {
	IsLossAccepted(ctx context.Context, tp metadata.TopicPartition, from, to int64) (bool, error)
	RaiseLogStart(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID, leaderEpoch int32,
		offset int64) (int64, error)
}

// Losses has what a GapCloser shares with uploads. tier.State documents the methods.
type Losses interface {
	LeaveToOthers(ctx context.Context, p tier.Partition, lacks manifest.Gap) (left bool, err error)
	RecordGap(ctx context.Context, tp metadata.TopicPartition, epoch int32, g manifest.Gap) error
	IsRestorePending() bool
}

// GapConfig is what a GapCloser needs. All fields are required.
type GapConfig struct {
	Losses
	Runner   *tier.Runner
	Attempts *tier.Attempts
	Self     metadata.BrokerID
	Store    GapStore
	Catalog  *manifest.Catalog
	Log      *slog.Logger
}

// A GapCloser deals with offsets of led partitions that neither tier has, one pass at a time.
type GapCloser struct {
	GapConfig
	job tier.LeaderJob[foundGap]
}

// NewGapCloser returns the GapCloser of a broker.
func NewGapCloser(cfg GapConfig) *GapCloser {
	c := &GapCloser{GapConfig: cfg}
	// An older database may lack segments that the right one knows, which must not be given up.
	c.job = tier.LeaderJob[foundGap]{Runner: cfg.Runner, Name: "gaps", Needs: tier.CurrentDatabase,
		Attempts: cfg.Attempts, StopsAtFailure: true, Wants: mayHaveGap, Run: c.run}
	return c
}

// foundGap is the gap that the last search has found in a partition.
type foundGap struct {
	manifest.Gap
	told   bool // it was logged why the gap stays
	closed bool // nothing is left to do: no replica has the records, or one that has them is to lead
}

// CloseGaps deals with what is missing of the logs that are led here (closeGap).
func (c *GapCloser) CloseGaps(ctx context.Context) error {
	err := c.job.Pass(ctx)

	// Readers must not pass over a range any longer if this search has not found it to be lost.
	c.Catalog.Lost.Range(func(tp, _ any) bool {
		if !c.job.State(tp.(metadata.TopicPartition)).closed {
			c.Catalog.Lost.Delete(tp)
		}
		return true
	})
	return err
}

// mayHaveGap is false for a log with all of its records on the local disk, which so costs no query.
func mayHaveGap(p tier.LedPartition) bool {
	o := p.Offsets()
	return o.LocalStart > o.LogStart
}

func (c *GapCloser) run(ctx context.Context, p tier.LedPartition, epoch int32, found *foundGap) (err error) {
	// Nearly always the bucket has the rest. The catalog tells that without unpacking the rows.
	o := p.Offsets()
	if *found == (foundGap{}) && c.Catalog.Covers(p.Key(), o.LogStart, o.LocalStart) {
		return nil
	}

	// The gap is kept while Postgres is away, lest it is told again.
	*found, err = c.closeGap(ctx, p, epoch, *found)
	return err
}

// closeGap searches p's log for a gap, and closes it if the last search has seen the same one. A
// gap that is new may be none: retention removes segments a moment before it raises the log start
// here. The result is what this search has found.
//
//   - If another replica has the records, it is to lead, and this one copies them.
//   - While a replica that is in sync or eligible does not answer, the gap stays: it may have them.
//   - If nobody has them, the log start rises to the end of a gap that begins there. While a
//     restore is pending, that waits for an operator. Readers pass over any other gap.
//
// Offsets of segments that Postgres knows are no gap, whether the bucket answers or not. Postgres
// refuses to raise the log start for a leader epoch that is over, and while brokers compare the
// database with what they remember.
func (c *GapCloser) closeGap(ctx context.Context, p tier.LedPartition, epoch int32,
	seen foundGap) (foundGap, error) {
	// A gap that was found before may be closed now. That takes the rows as they are,
	// not as they are remembered.
	known := c.Catalog.EnsurePacked
	if seen.To > 0 && !seen.closed {
		known = c.Catalog.LoadPacked
	}
	live, err := known(ctx, p.Key())
	if err != nil {
		return seen, err
	}

	o := p.Offsets()
	found := foundGap{Gap: gapOf(live.Outline(), o)}
	switch {
	case found.From == found.To:
		return foundGap{}, nil
	case found.Gap != seen.Gap || found.To > o.HighWatermark:
		return found, nil
	case seen.closed:
		return seen, nil
	}

	found = seen
	found.closed, err = c.LeaveToOthers(ctx, p, found.Gap)
	if err != nil {
		c.tellOnce(p, &found, err)
		return found, nil
	}
	if found.closed {
		return found, nil
	}

	if err := c.RecordGap(ctx, p.Key(), epoch, found.Gap); err != nil {
		return found, err
	}
	log := c.Log.With("topic", p.Topic(), "partition", p.Key().Partition, "first_offset", found.From, "end_offset",
		found.To)

	// The log start cannot pass such a gap without giving up the records before it.
	if found.From > o.LogStart {
		log.Warn("records are neither in the bucket nor in any log", "hint", "readers pass over them")
		c.Catalog.Lost.Store(p.Key(), found.Gap)
		found.closed = true
		return found, nil
	}

	// A restore has not found the first segments, and their objects may come back.
	if live.Count > 0 && c.IsRestorePending() {
		accepted, err := c.Store.IsLossAccepted(ctx, p.Key(), found.From, found.To)
		if err == nil && !accepted && !found.told {
			found.told = true
			log.Warn("consumers wait for the first records of a log", "hint",
				"bring their objects back and restore again, or give them up with `varve tier accept-loss "+
					p.Topic()+"`")
		}
		if !accepted {
			return found, err
		}
	}

	if _, err := c.Store.RaiseLogStart(ctx, p.Key(), c.Self, epoch, found.To); err != nil {
		return found, fmt.Errorf("raising the log start to %d: %w", found.To, err)
	}
	log.Warn("the first records of a log are gone", "hint", "the log begins after them now")
	return foundGap{}, p.SetLogStart(found.To)
}

// tellOnce tells the operator of a gap that cannot be closed because a replica does not answer.
func (c *GapCloser) tellOnce(p tier.Partition, found *foundGap, err error) {
	if found.told {
		return
	}
	found.told = true

	help := "start the other replica's broker"
	if old, is := errors.AsType[*replica.OldBrokerError](err); is {
		help = fmt.Sprintf("upgrade broker %d", old.ID)
	}
	c.Log.Error("the leader's log lacks records", "topic", p.Topic(), "partition", p.Key().Partition, "first_offset",
		found.From, "end_offset", found.To, "error", err,
		"hint", fmt.Sprintf("%s; or give up these and all earlier records with "+
			"`varve topic trim-prefix %s -p %d -o %d`", help, p.Topic(), p.Key().Partition, found.To))
}
