package mirrorops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"varve/internal/base/textfmt"
	"varve/internal/cluster/mirrorstate"
	"varve/internal/mirror"
	"varve/internal/store/losses"
	"varve/internal/store/mirrors"
	"varve/metadata"
)

// Failover makes topics writable as they are. It does not ask the source.
func (o *Operation) Failover(ctx context.Context) error {
	if o.All == (len(o.Topics) > 0) {
		return errWhich
	}
	topics, err := o.choose(mirrorstate.Promoted, readOnly...)
	if err != nil {
		return err
	}
	status, err := o.Status(ctx, o.Image, o.Name)
	if err != nil {
		return err
	}
	ends, err := o.Store.Checkpoints(ctx, mirror.IDsOf(topics))
	if err != nil {
		return err
	}

	finishing := o.planUnfinished()
	for _, t := range topics {
		// The checkpoints are seconds old, so even a topic that looks empty may have records.
		finishing[t.ID] = o.planFinishing(t, true)
		o.Result.Plan.Remove("the open transactions of topic %s, and its chance to catch up (%s)", t.Name,
			lagOf(t, ends))
	}
	if err := o.approve(); err != nil {
		return err
	}

	if !o.DryRun {
		if ends, err = o.failOver(ctx, topics, finishing); err != nil {
			return err
		}
	}

	for _, t := range topics {
		change, lag := o.note(t.Name, mirrorstate.Promoted), lagOf(t, ends)
		change.Aborted = lag.aborted
		change.History = finishing[t.ID].history
		if !lag.seen.IsZero() {
			change.LastLag = &lag.offsets
		}

		o.Say("  " + lag.String())
		if lag.aborted > 0 {
			o.Say(fmt.Sprintf("  aborted %s, which other partitions may have as committed",
				textfmt.Count(lag.aborted, "open transaction")))
		}
	}
	o.Result.CappedGroups, o.Result.LocalGroups = status.CappedGroups, status.LocalGroups
	o.sayGroups()
	return o.finish(ctx, finishing)
}

// failOver returns the leaders' last reports.
func (o *Operation) failOver(ctx context.Context, topics []*mirrorstate.Topic,
	finishing map[metadata.TopicID]finishing) (final mirrorstate.Checkpoints, _ error) {
	// Their leaders have stored what these lack.
	var orphans []metadata.TopicID
	for _, t := range topics {
		if t.State == mirrorstate.Orphaned || t.State == mirrorstate.Detached || t.Recreated {
			orphans = append(orphans, t.ID)
		}
	}

	err := o.stop(ctx, topics, mirrorstate.FailingOver, func(stopped []*mirrorstate.Topic,
		ends mirrorstate.Checkpoints) error {
		edit := mirrors.Edit{Topics: promotedEdits(stopped, ends, finishing)}
		if link := mirrorstate.LinkOf(o.Image, o.Name); link != nil && o.All {
			edit.From, edit.To = link, setPaused(true)(*link)
		}

		for tp, c := range ends {
			if c.SourceEnd > c.CopiedEnd() && !slices.Contains(orphans, tp.TopicID) {
				edit.Losses = append(edit.Losses, losses.Loss{TopicID: tp.TopicID, Partition: tp.Partition,
					LeaderEpoch: c.LeaderEpoch, First: c.CopiedEnd(), End: &c.SourceEnd, Cause: losses.MirrorFailover})
			}
		}
		final = ends
		return o.Store.EditMirror(ctx, edit)
	})
	return final, err
}

// A lag is what a topic lacks of its source.
type lag struct {
	offsets int64
	seen    time.Time // when the source said so; zero: never
	aborted int
}

func lagOf(t *mirrorstate.Topic, ends mirrorstate.Checkpoints) lag {
	l := lag{seen: time.Now()}
	for _, p := range t.Partitions {
		c := ends[p.TopicPartition]
		l.offsets += max(c.SourceEnd-c.CopiedEnd(), 0)
		l.aborted += c.Aborted
		if c.Seen.Before(l.seen) {
			l.seen = c.Seen
		}
	}
	return l
}

func (l lag) String() string {
	if l.seen.IsZero() {
		return "how much it lacks is unknown"
	}
	return fmt.Sprintf("it lacks %d offsets, and all that its source got after %s", l.offsets, textfmt.UTC(l.seen))
}
