package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"varve/commitlog"
	"varve/metadata"
	"varve/replica"
)

// keptSweep is how often a broker looks for logs of topics that cannot be restored any more.
const keptSweep = time.Minute

// sweepKept removes the logs of deleted topics that cannot be restored any more, and has those
// archived whose space a disk needs.
func (b *broker) sweepKept(ctx context.Context) (failed error) {
	if im := b.publisher.Image(); b.visible.Image(im) != im && !b.publisher.Refused() {
		failed = errors.Join(b.archiveForSpace(ctx), b.store.PutAwayErased(ctx))
	}
	for _, d := range b.dirs {
		if d.Failure() != nil || d.Stuck() { // it would hold up the others
			continue
		}
		if err := b.dropUnneeded(ctx, d); err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", d.Path(), err))
		}
	}
	return failed
}

// dropUnneeded removes those logs of a directory whose topics are gone for good.
func (b *broker) dropUnneeded(ctx context.Context, d *commitlog.Dir) error {
	// The logs are listed before Postgres is asked: a topic that is deleted in between is not in
	// the response, and its log must not be taken for an old one.
	logs := d.Kept()
	if len(logs) == 0 || b.publisher.Refused() { // the right database may come back, and need them
		return nil
	}
	ids := make([]metadata.TopicID, len(logs))
	for i, log := range logs {
		ids[i] = log.TopicID
	}

	needed, err := b.store.NeededTopics(ctx, ids)
	if err != nil {
		return err
	}
	_, err = d.DropKept(slices.DeleteFunc(logs, func(log commitlog.KeptLog) bool {
		return slices.Contains(needed, log.TopicID)
	}))
	return err
}

// archiveForSpace archives the deleted topics that have logs in nearly full directories. That closes
// these logs, and the next dropKept removes them.
func (b *broker) archiveForSpace(ctx context.Context) error {
	var ids []metadata.TopicID
	for _, d := range b.dirs {
		if _, short := b.shortOfSpace.LoadAndDelete(d.Path()); !short {
			continue
		}
		b.partitions.All(func(p *replica.Partition) {
			if l := p.Log(); metadata.IsHidden(p.Topic()) && l.DirPath() == d.Path() && l.Size() > 0 {
				ids = append(ids, p.Key().TopicID)
			}
		})

		// A full disk may have had no room to open a log under its hidden name.
		for _, log := range d.Kept() {
			ids = append(ids, log.TopicID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return b.store.ArchiveTopics(ctx, ids)
}

// dropKept removes the closed logs of deleted topics in a log directory, because its disk is nearly
// full, and returns how many. It does not wait for Postgres, which has to agree to closing others.
func (b *broker) dropKept(path string) int {
	b.shortOfSpace.Store(path, true)
	b.keptWake.Notify()

	i := slices.IndexFunc(b.dirs, func(d *commitlog.Dir) bool { return d.Path() == path })
	if i < 0 {
		return 0
	}

	// The log of a topic that was restored may not be back yet, on a full disk in particular.
	topics := b.publisher.Image().Topics
	logs := slices.DeleteFunc(b.dirs[i].Kept(), func(log commitlog.KeptLog) bool { return topics[log.TopicID] != nil })
	dropped, err := b.dirs[i].DropKept(logs)
	if err != nil {
		b.log.Warn("logs of deleted topics not removed, will be tried again", "dir", path, "error", err)
	}
	return dropped
}
