package verify

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"varve/internal/base/progress"
	"varve/internal/base/textfmt"
	"varve/internal/inventory"
	"varve/metadata"
	"varve/tiering"
)

// findUnknown names the unknown objects in the bucket: those that no segment's row names, and that
// are none of what Varve keeps beside segments. With topics, it looks only at the keys of their
// partitions.
func (v *Verification) findUnknown(ctx context.Context, topics []Subject) error {
	// The sweeper tells the age of an upload by Postgres's clock, so this does, too.
	sessions, err := v.Store.Sessions(ctx)
	if err != nil {
		return err
	}

	prefixes := []string{""}
	if len(topics) > 0 {
		prefixes = nil
	}
	for _, t := range topics {
		for _, p := range t.Partitions {
			prefixes = append(prefixes, tiering.PartitionPrefix(p.TopicPartition))
		}
	}

	step := progress.Begin(ctx, "listing objects to find unknown ones", 0)
	defer step.End()
	for _, prefix := range prefixes {
		if err := v.findUnknownBelow(ctx, prefix, sessions.Now, step); err != nil {
			return err
		}
	}
	return nil
}

// findUnknownBelow names the unknown objects whose keys begin with prefix. It holds one page of the
// listing at a time, because a bucket may have millions of objects.
func (v *Verification) findUnknownBelow(ctx context.Context, prefix string, now time.Time, step *progress.Step) error {
	for after := ""; ; {
		var page []tiering.ObjectInfo
		err := v.bucket.List(ctx, prefix, after, func(o tiering.ObjectInfo) bool {
			page = append(page, o)
			return len(page) < PageSize
		})
		if err != nil {
			return err
		}

		if err := v.findUnknownAmong(ctx, page, now); err != nil {
			return err
		}
		step.Add(len(page))
		if len(page) < PageSize {
			return nil
		}
		after = page[len(page)-1].Key
	}
}

// findUnknownAmong names the unknown objects of one page.
func (v *Verification) findUnknownAmong(ctx context.Context, page []tiering.ObjectInfo, now time.Time) error {
	var suspects []tiering.ObjectInfo
	var ids []uuid.UUID
	for _, o := range page {
		// The empty key is the folder that the bucket's URL names: consoles of stores make an object of it.
		kind := inventory.OfKey(o.Key)
		if now.Sub(o.Modified) < tiering.IntentGrace || o.Key == "" || kind != "" && kind != inventory.Segments {
			continue
		}
		suspects = append(suspects, o)
		if segment, _, ok := tiering.ParseKey(o.Key); ok {
			ids = append(ids, segment.ID)
		}
	}
	if len(suspects) == 0 {
		return nil
	}

	// An upload has its row before its objects. So Postgres is asked after the page was read, and
	// knows every upload of which the page has an object.
	named, err := v.Store.NamedSegments(ctx, ids)
	if err != nil {
		return err
	}

	for _, o := range suspects {
		segment, _, ok := tiering.ParseKey(o.Key)
		switch {
		case !ok:
			err = v.noteUnknown(Result{}, o, now, "no object of Varve")
		case !named[segment.ID]:
			err = v.unknownSegment(ctx, segment, o, now)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// unknownSegment names an object of a segment without a row, and the offsets that the segment has.
func (v *Verification) unknownSegment(ctx context.Context, segment metadata.RemoteSegment, o tiering.ObjectInfo,
	now time.Time) error {
	// The sweeper may have deleted the object after the page was read, and its row says so by now.
	_, err := v.bucket.Stat(ctx, o.Key)
	if errors.Is(err, tiering.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}

	topic, err := v.topicOf(ctx, segment)
	if err != nil {
		return err
	}
	found := Result{Topic: topic, Partition: segment.TopicPartition.Partition, FirstOffset: segment.BaseOffset,
		EndOffset: segment.EndOffset}
	return v.noteUnknown(found, o, now, fmt.Sprintf("%s-%d, offsets %s", topic, found.Partition,
		textfmt.OffsetRange(found.FirstOffset, found.EndOffset)))
}

// topicOf returns the name of a segment's topic, as the segment's bundle says it: the topic may be
// deleted. If the bundle is missing or damaged, it returns the topic's id, which the key has.
func (v *Verification) topicOf(ctx context.Context, segment metadata.RemoteSegment) (string, error) {
	var bundle *tiering.Bundle
	idx, err := v.bucket.Stat(ctx, tiering.IdxKey(&segment))
	if err == nil {
		segment.IdxBytes = idx.Size
		bundle, err = tiering.Describe(ctx, v.bucket, segment)
	}

	// A store that cannot be reached says nothing about the bundle.
	if ctx.Err() != nil || errors.Is(err, tiering.ErrUnavailable) {
		return "", err
	}
	if err != nil {
		return segment.TopicPartition.TopicID.String(), nil
	}
	return bundle.Topic, nil
}

// noteUnknown tells of an unknown object, counts it, and writes it to the report. holds says what
// the object has; found has the same for the report.
func (v *Verification) noteUnknown(found Result, o tiering.ObjectInfo, now time.Time, holds string) error {
	v.unknown++
	v.unknownBytes += o.Size

	// Strangers choose their keys, which may have line breaks.
	_, err := fmt.Fprintf(v.Out, "unknown object %q, %d bytes, %s old: %s\n", o.Key, o.Size,
		now.Sub(o.Modified).Round(time.Second), textfmt.Printable(holds))
	if err != nil {
		return err
	}

	// The line has no segment's id. A later run would take that segment for one that was read, and
	// is sound.
	found.Unknown = true
	found.Object = o.Key
	found.Bytes = o.Size
	found.Modified = o.Modified.UTC()
	return v.write(found)
}
