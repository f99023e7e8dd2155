package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/metadata"
	"varve/tiering"
)

// A GroupOffset is the offset that a group had committed in a partition, or a share group's start offset.
type GroupOffset struct {
	Topic string // its name: another topic may have it by now
	metadata.TopicPartition
	Offset int64
}

// OffsetsOf returns the offsets that a group had in the newest checkpoint that was taken at or
// before until, and when that was. For a week, a checkpoint counts even if it was thinned out. The
// zero time stands for now. There are no offsets if the checkpoint does not know the group. If an
// object is damaged, an earlier moment is taken, and log says so.
func OffsetsOf(ctx context.Context, bucket tiering.Bucket, group string, until time.Time,
	log *slog.Logger) (offsets []GroupOffset, takenAt time.Time, err error) {
	id := hex.EncodeToString([]byte(group))
	var then allOffsets
	c, none := useNewest(ctx, bucket, until, warnOfDamage(log), func(c *Checkpoint) (err error) {
		then, err = c.offsetsOf(ctx, bucket, func(group string) bool { return group == id })
		return err
	})

	// The first checkpoints of a cluster are thinned out, too. Then only a journal is so early.
	early, isEarly := errors.AsType[*tooEarlyError](none)
	switch {
	case none == nil:
		takenAt = c.TakenAt
	case !isEarly && !isDamaged(none):
		return nil, time.Time{}, none
	}

	// A journal is written before its checkpoints go. So this order misses no moment, even if the
	// controller is thinning them out.
	journals, err := listJournals(ctx, bucket)
	if err != nil {
		return nil, time.Time{}, err
	}
	for _, k := range slices.Backward(journals) {
		if isEarly && k.first.Before(early.oldest) {
			early.oldest = k.first
		}
		if isAfter(k.first, until) || !k.last.After(takenAt) {
			continue
		}

		j, err := readJournal(ctx, bucket, k.key)
		if isDamaged(err) {
			log.Warn("a backup of the metadata is damaged", "error", err, "hint", "the one before it is taken")
			none = err
			continue
		}
		if err != nil {
			return nil, time.Time{}, err
		}
		if later, at := j.offsetsAt(id, until); at.After(takenAt) {
			then = later
			takenAt = at
		}
	}

	if takenAt.IsZero() {
		return nil, time.Time{}, none
	}
	return then.list(), takenAt, nil
}

// allOffsets are the offsets of groups at one moment.
type allOffsets map[reader]topicOffsets

// A reader is a group in a topic.
type reader struct {
	group string // its id, hexadecimal
	topic metadata.TopicID
}

type topicOffsets struct {
	name    string          // of the topic
	offsets map[int32]int64 // by partition
}

// of notes the name of r's topic, and returns r's offsets, which the caller may change.
func (a allOffsets) of(r reader, name string) map[int32]int64 {
	t := a[r]
	if t.offsets == nil {
		t.offsets = map[int32]int64{}
	}
	t.name = name
	a[r] = t
	return t.offsets
}

// list returns the offsets by topics and partitions. They must be those of one group.
func (a allOffsets) list() (all []GroupOffset) {
	for r, t := range a {
		for partition, offset := range t.offsets {
			all = append(all, GroupOffset{t.name, metadata.TopicPartition{TopicID: r.topic, Partition: partition},
				offset})
		}
	}
	slices.SortFunc(all, func(a, b GroupOffset) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), slices.Compare(a.TopicID[:], b.TopicID[:]),
			cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// The tables that tell the offsets of groups.
const (
	topicTable  = "topic"
	offsetTable = "grp_offset"
	shareTable  = "share_partition" // backups of earlier versions lack it
)

// offsetsOf returns the offsets of the groups for whose hexadecimal id wanted returns true.
func (c *Checkpoint) offsetsOf(ctx context.Context, bucket tiering.Bucket,
	wanted func(group string) bool) (allOffsets, error) {
	names := map[string]string{}
	err := c.eachRow(ctx, bucket, topicTable, []string{"topic_id", "name"}, func(topic []string) error {
		names[topic[0]] = topic[1]
		return nil
	})
	if err != nil {
		return nil, err
	}

	all := allOffsets{}
	add := func(committed []string) error {
		// Postgres writes bytes, which group ids are, in this way.
		group := strings.TrimPrefix(committed[0], `\x`)
		if !wanted(group) {
			return nil
		}

		topic, noID := uuid.Parse(committed[1])
		partition, noPartition := strconv.ParseInt(committed[2], 10, 32)
		offset, noOffset := strconv.ParseInt(committed[3], 10, 64)
		all.of(reader{group, topic}, names[committed[1]])[int32(partition)] = offset
		return errors.Join(noID, noPartition, noOffset)
	}
	err = c.eachRow(ctx, bucket, offsetTable, []string{"group_id", "topic_id", "partition", "off"}, add)
	if err != nil || c.table(shareTable) == nil {
		return all, err
	}

	columns := []string{"group_id", "topic_id", "partition", "start_offset"}
	return all, c.eachRow(ctx, bucket, shareTable, columns, func(state []string) error {
		if name, exists := names[state[1]]; !exists || metadata.IsHidden(name) || state[3] == "-1" {
			return nil // the topic is deleted, or the group has not begun
		}
		return add(state)
	})
}

// hasOffsetsOf returns true if c tells the offsets of groups by the same rows as other does.
func (c *Checkpoint) hasOffsetsOf(other *Checkpoint) bool {
	shares, otherShares := c.table(shareTable), other.table(shareTable)
	return c.table(topicTable).hasRowsOf(other.table(topicTable)) &&
		c.table(offsetTable).hasRowsOf(other.table(offsetTable)) &&
		(shares == nil && otherShares == nil || shares.hasRowsOf(otherShares))
}
