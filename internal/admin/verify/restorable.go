package verify

import (
	"context"
	"fmt"
	"slices"

	"varve/internal/base/textfmt"
	"varve/metadata"
)

// What the records of a result are, if no client can read them before a restore.
const (
	OfDeletedTopic   = "deleted topic"
	OfRemovedRecords = "removed records"
)

// A Subject is a topic that is verified, and which of its records.
type Subject struct {
	*metadata.Topic
	Restorable string // empty: those that clients can read
	archived   bool   // the topic has no replicas
}

// Subjects lists the topics of these names, all if there are none: those that exist, and then the
// deleted ones that can be restored.
func (v *Verification) Subjects(ctx context.Context, im *metadata.Image, names []string) (all []Subject, err error) {
	wanted := func(name string) bool { return len(names) == 0 || slices.Contains(names, name) }
	for _, t := range metadata.TopicsByName(im.Topics) {
		if wanted(t.Name) && t.IsVisible() {
			all = append(all, Subject{Topic: t})
		}
	}

	kept, err := v.Store.KeptTopics(ctx)
	if err != nil {
		return nil, err
	}
	for _, k := range kept {
		// A topic that is visible in im was deleted a moment ago, and the list has it already.
		existing := im.Topics[k.ID]
		if !wanted(k.Name) || existing.IsVisible() {
			continue
		}
		if existing != nil {
			all = append(all, Subject{Restorable: OfDeletedTopic,
				Topic: &metadata.Topic{ID: k.ID, Name: k.Name, Partitions: existing.Partitions}})
			continue
		}
		starts, err := v.Store.KeptLogStarts(ctx, k.ID)
		if err != nil {
			return nil, err
		}

		t := &metadata.Topic{ID: k.ID, Name: k.Name}
		for i, start := range starts {
			t.Partitions = append(t.Partitions, &metadata.Partition{LogStartOffset: start,
				TopicPartition: metadata.TopicPartition{TopicID: k.ID, Partition: int32(i)}})
		}
		all = append(all, Subject{Topic: t, Restorable: OfDeletedTopic, archived: true})
	}

	// A mistyped topic ends the command here, and not after hours of reading others.
	for _, name := range names {
		if !slices.ContainsFunc(all, func(s Subject) bool { return s.Name == name }) {
			return nil, fmt.Errorf("there is no topic %q, and no deleted one that can be restored", name)
		}
	}
	return all, nil
}

// bytesOf returns about how many bytes the bucket has of topics, their removed records included.
func (v *Verification) bytesOf(ctx context.Context, topics []Subject) (all int64, err error) {
	ids := map[metadata.TopicID]bool{}
	names := map[string]bool{}
	for _, t := range topics {
		ids[t.ID] = true
		names[t.Name] = true
	}

	live, err := v.Store.SegmentTotals(ctx)
	if err != nil {
		return 0, err
	}
	for _, t := range live {
		if ids[t.TopicID] {
			all += t.Bytes
		}
	}

	removed, err := v.Store.RemovedTotals(ctx, v.Undelete)
	for _, t := range removed {
		if names[t.Topic] {
			all += t.Bytes
		}
	}
	return all, err
}

// topic verifies the segments of one topic. Its removed records come last, so that those are among
// them which retention has removed meanwhile.
func (v *Verification) topic(ctx context.Context, t Subject) error {
	for _, p := range t.Partitions {
		if err := v.partition(ctx, t, p); err != nil {
			return err
		}
	}

	removed, err := v.Store.Removed(ctx, t.ID, v.Undelete)
	if err != nil {
		return err
	}
	for i := range removed {
		// A segment with the log start in it has had its turn.
		row := &removed[i].RemoteSegment
		if v.isSound(row.ID) || v.damaged[row.ID] {
			continue
		}
		if err := v.segment(ctx, Subject{Topic: t.Topic, Restorable: OfRemovedRecords}, row); err != nil {
			return err
		}
	}
	return nil
}

// IsNeeded reports whether the bucket still has to have the objects of row. Retention, the end of
// varve.undelete.ms, merges and repairs take objects away while they are read.
func (v *Verification) IsNeeded(ctx context.Context, t Subject, row *metadata.RemoteSegment) (bool, error) {
	if t.Restorable != "" {
		return v.Store.IsRestorable(ctx, row, v.Undelete)
	}
	live, err := v.Store.LiveSegments(ctx, row.TopicPartition, row.BaseOffset, 1)
	return len(live) > 0 && live[0].Objects().ID == row.Objects().ID, err
}

// isGap reports whether the offsets in front of row, which no segment has, are still missed.
func (v *Verification) isGap(ctx context.Context, t Subject, row *metadata.RemoteSegment) bool {
	if t.Restorable == "" {
		return !v.removed(ctx, row.TopicPartition, row.BaseOffset)
	}
	needed, err := v.IsNeeded(ctx, t, row)
	return needed || err != nil
}

// repairOutcome tells the brokers of a damaged segment if they can replace it, and returns what
// comes of it.
func (v *Verification) repairOutcome(ctx context.Context, t Subject, row *metadata.RemoteSegment,
	problem error) string {
	if t.Restorable == OfRemovedRecords {
		return "nothing replaces it"
	}
	outcome := v.reportDamage(ctx, row, problem)
	if t.archived && outcome != "" {
		return "once the topic is restored: " + outcome
	}
	return outcome
}

// printRestorable says how many of the verified segments wait for a restore.
func (v *Verification) printRestorable() error {
	topics := v.restorable[OfDeletedTopic]
	records := v.restorable[OfRemovedRecords]
	if topics+records == 0 {
		return nil
	}
	_, err := fmt.Fprintf(v.Out, "also read what can be restored: %s of deleted topics, %s of removed records\n",
		textfmt.Count(topics, "segment"), textfmt.Count(records, "segment"))
	return err
}
