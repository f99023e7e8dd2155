package main

import (
	"context"
	"fmt"
	"slices"

	"varve/metadata"
)

// What the records of a verdict are, if no client can read them before a restore.
const (
	ofDeletedTopic   = "deleted topic"
	ofRemovedRecords = "removed records"
)

// A subject is a topic that is verified, and which of its records.
type subject struct {
	*metadata.Topic
	restorable string // empty: those that clients can read
}

// subjects lists the topics of these names, all if there are none: those that exist, and then the
// deleted ones that can be restored.
func (v *verification) subjects(ctx context.Context, im *metadata.Image, names []string) (all []subject, err error) {
	wanted := func(name string) bool { return len(names) == 0 || slices.Contains(names, name) }
	for _, t := range metadata.TopicsByName(im.Topics) {
		if wanted(t.Name) {
			all = append(all, subject{Topic: t})
		}
	}

	kept, err := v.store.KeptTopics(ctx)
	if err != nil {
		return nil, err
	}
	for _, k := range kept {
		// The list may have the topic already: it is hidden, or it was deleted a moment ago.
		existing := im.Topics[k.ID]
		if !wanted(k.Name) || existing != nil && (wanted(existing.Name) || !metadata.IsHidden(existing.Name)) {
			continue
		}
		starts, err := v.store.KeptLogStarts(ctx, k.ID)
		if err != nil {
			return nil, err
		}

		t := &metadata.Topic{ID: k.ID, Name: k.Name}
		for i, start := range starts {
			t.Partitions = append(t.Partitions, &metadata.Partition{LogStartOffset: start,
				TopicPartition: metadata.TopicPartition{TopicID: k.ID, Partition: int32(i)}})
		}
		all = append(all, subject{t, ofDeletedTopic})
	}

	// A mistyped topic ends the command here, and not after hours of reading others.
	for _, name := range names {
		if !slices.ContainsFunc(all, func(s subject) bool { return s.Name == name }) {
			return nil, fmt.Errorf("there is no topic %q, and no deleted one that can be restored", name)
		}
	}
	return all, nil
}

// bytesOf returns about how many bytes the bucket has of topics, their removed records included.
func (v *verification) bytesOf(ctx context.Context, topics []subject) (all int64, err error) {
	ids := map[metadata.TopicID]bool{}
	names := map[string]bool{}
	for _, t := range topics {
		ids[t.ID] = true
		names[t.Name] = true
	}

	live, err := v.store.SegmentTotals(ctx)
	if err != nil {
		return 0, err
	}
	for _, t := range live {
		if ids[t.TopicID] {
			all += t.Bytes
		}
	}

	removed, err := v.store.RemovedTotals(ctx, v.undelete)
	for _, t := range removed {
		if names[t.Topic] {
			all += t.Bytes
		}
	}
	return all, err
}

// topic verifies the segments of one topic. Its removed records come last, so that those are among
// them which retention has removed meanwhile.
func (v *verification) topic(ctx context.Context, t subject) error {
	for _, p := range t.Partitions {
		if err := v.partition(ctx, t, p); err != nil {
			return err
		}
	}

	removed, err := v.store.Removed(ctx, t.ID, v.undelete)
	if err != nil {
		return err
	}
	for i := range removed {
		// A segment with the log start in it has had its turn.
		row := &removed[i].RemoteSegment
		if v.sound[row.ID] || v.damaged[row.ID] {
			continue
		}
		if err := v.segment(ctx, subject{t.Topic, ofRemovedRecords}, row); err != nil {
			return err
		}
	}
	return nil
}

// isNeeded reports whether the bucket still has to have the objects of row. Retention, the end of
// varve.undelete.ms, merges and repairs take objects away while they are read.
func (v *verification) isNeeded(ctx context.Context, t subject, row *metadata.RemoteSegment) (bool, error) {
	if t.restorable != "" {
		return v.store.IsRestorable(ctx, row, v.undelete)
	}
	live, err := v.store.LiveSegments(ctx, row.TopicPartition, row.BaseOffset, 1)
	return len(live) > 0 && live[0].Objects().ID == row.Objects().ID, err
}

// isGap reports whether the offsets in front of row, which no segment has, are still missed.
func (v *verification) isGap(ctx context.Context, t subject, row *metadata.RemoteSegment) bool {
	if t.restorable == "" {
		return !v.removed(ctx, row.TopicPartition, row.BaseOffset)
	}
	needed, err := v.isNeeded(ctx, t, row)
	return needed || err != nil
}

// healing tells the brokers of a damaged segment if they can replace it, and returns what comes of
// it.
func (v *verification) healing(ctx context.Context, t subject, row *metadata.RemoteSegment, problem error) string {
	if t.restorable == ofRemovedRecords {
		return "nothing replaces it"
	}
	outcome := v.tell(ctx, row, problem)
	if t.restorable == ofDeletedTopic && outcome != "" {
		return "once the topic is restored: " + outcome
	}
	return outcome
}

// tellRestorable says how many of the verified segments wait for a restore.
func (v *verification) tellRestorable() error {
	topics := v.restorable[ofDeletedTopic]
	records := v.restorable[ofRemovedRecords]
	if topics+records == 0 {
		return nil
	}
	_, err := fmt.Fprintf(v.out, "also read what can be restored: %s of deleted topics, %s of removed records\n",
		numbered(topics, "segment"), numbered(records, "segment"))
	return err
}
