package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"varve/internal/inventory"
	"varve/internal/inventory/gc"
	"varve/metadata"
	"varve/tiering"
)

// journalPrefix is where journals are: {first time}-{last time}-{uuid}.json.zst. A restore does not
// list it.
const journalPrefix = "backup-offsets/"

// journalVersion is that of docs/internals/format/checkpoint.md.
const journalVersion = 1

// journalBytes is about how much JSON the moments of a journal have behind the first one. It bounds
// the memory of those who write and read a journal.
const journalBytes = 32 << 20

// A journal has the groups' offsets of checkpoints that were thinned out. It refers to no other
// object.
type journal struct {
	Format  int
	Moments []journalMoment // the oldest first

	last  allOffsets // as of the last moment; only while the journal is being made
	bytes int        // see journalBytes
}

// A journalMoment has what is different in a checkpoint from the moment before. The first one of a
// journal has all offsets.
type journalMoment struct {
	TakenAt time.Time
	Changes []offsetChange `json:",omitempty"`
}

// An offsetChange says what has changed of the offsets of one group in one topic.
type offsetChange struct {
	Group   string // hexadecimal: an id may have any bytes
	TopicID metadata.TopicID
	Topic   string          // its name at this moment
	Offsets map[int32]int64 `json:",omitempty"` // by partition
	Gone    []int32         `json:",omitempty"` // partitions in which the group has no offset any more
}

// add appends a moment at which groups had these offsets. The caller must not change them later.
func (j *journal) add(at time.Time, now allOffsets) {
	changes := changesBetween(j.last, now)
	if len(j.Moments) > 0 {
		const perChange, perOffset = 100, 20
		for _, c := range changes {
			j.bytes += perChange + len(c.Group) + len(c.Topic) + perOffset*(len(c.Offsets)+len(c.Gone))
		}
	}
	j.Moments = append(j.Moments, journalMoment{at.UTC(), changes})
	j.last = now
}

// changesBetween returns what makes now of before. It sorts them, so that they compress well.
func changesBetween(before, now allOffsets) (changes []offsetChange) {
	compare := func(r reader, was, is topicOffsets) {
		c := offsetChange{Group: r.group, TopicID: r.topic, Topic: is.name, Offsets: map[int32]int64{}}
		for partition, offset := range is.offsets {
			if old, had := was.offsets[partition]; !had || old != offset {
				c.Offsets[partition] = offset
			}
		}
		for partition := range was.offsets {
			if _, has := is.offsets[partition]; !has {
				c.Gone = append(c.Gone, partition)
			}
		}

		slices.Sort(c.Gone)
		if len(c.Offsets) > 0 || len(c.Gone) > 0 || was.name != is.name {
			changes = append(changes, c)
		}
	}

	for r, is := range now {
		compare(r, before[r], is)
	}
	for r, was := range before {
		if _, has := now[r]; !has {
			compare(r, was, topicOffsets{name: was.name})
		}
	}

	slices.SortFunc(changes, func(a, b offsetChange) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), slices.Compare(a.TopicID[:], b.TopicID[:]))
	})
	return changes
}

// offsetsAt returns the offsets that a group had at the last moment that is not after until, and
// that moment. group is hexadecimal. The time is zero if all moments are later.
func (j *journal) offsetsAt(group string, until time.Time) (then allOffsets, at time.Time) {
	then = allOffsets{}
	for _, m := range j.Moments {
		if isAfter(m.TakenAt, until) {
			break
		}

		at = m.TakenAt
		for _, c := range m.Changes {
			if c.Group != group {
				continue
			}
			offsets := then.of(reader{group, c.TopicID}, c.Topic)
			maps.Copy(offsets, c.Offsets)
			for _, partition := range c.Gone {
				delete(offsets, partition)
			}
		}
	}
	return then, at
}

// isAfter returns true if a checkpoint that was taken then is too late for until. The zero time
// stands for now. Keys have milliseconds, and a checkpoint counts for the same moments after it was
// thinned out as before.
func isAfter(taken, until time.Time) bool {
	return !until.IsZero() && taken.Truncate(time.Millisecond).After(until)
}

// write stores j, which must have a moment, and returns its size.
func (j *journal) write(ctx context.Context, bucket tiering.Bucket) (size int, err error) {
	text, err := json.Marshal(j)
	if err != nil {
		return 0, err
	}
	packed := compressor.EncodeAll(text, nil)
	key := fmt.Sprintf("%s%s-%s-%s.json.zst", journalPrefix, j.Moments[0].TakenAt.Format(timeInKey),
		j.Moments[len(j.Moments)-1].TakenAt.Format(timeInKey), uuid.New())
	return len(packed), put(ctx, bucket, key, packed)
}

// readJournal reads the journal at key. The error is a *CheckpointError if it is missing, damaged,
// or of a later version.
func readJournal(ctx context.Context, bucket tiering.Bucket, key string) (*journal, error) {
	packed, err := get(ctx, bucket, key, maxRows)
	if err != nil {
		return nil, err
	}
	text, err := decompressor.DecodeAll(packed, nil) // checks the checksum of the frame
	if err != nil {
		return nil, &CheckpointError{key, err}
	}

	// A later version may have other types in the fields. Unmarshal fills the rest all the same.
	j := &journal{}
	err = json.Unmarshal(text, j)
	switch {
	case j.Format > journalVersion:
		return nil, &CheckpointError{key, errNewer}
	case err != nil:
		return nil, &CheckpointError{key, err}
	case len(j.Moments) == 0:
		return nil, &CheckpointError{key, errors.New("it says nothing")}
	}
	return j, nil
}

// A journalKey is the key of a journal, with the times of its first and its last moment.
type journalKey struct {
	key         string
	first, last time.Time
}

func parseJournalKey(key string) (k journalKey, ok bool) {
	name, isJournal := strings.CutPrefix(key, journalPrefix)
	fields := strings.SplitN(name, "-", 3)
	if !isJournal || len(fields) < 3 {
		return k, false
	}
	first, noFirst := time.Parse(timeInKey, fields[0])
	last, noLast := time.Parse(timeInKey, fields[1])
	return journalKey{key, first, last}, noFirst == nil && noLast == nil
}

// listJournals returns the keys of all journals, by their first moments. Journals may overlap: a
// controller may have died before it had deleted the checkpoints of one.
func listJournals(ctx context.Context, bucket tiering.Bucket) (keys []journalKey, err error) {
	err = bucket.List(ctx, journalPrefix, "", func(o tiering.ObjectInfo) bool {
		if k, ok := parseJournalKey(o.Key); ok {
			keys = append(keys, k)
		}
		return true
	})
	return keys, err
}

// deleteJournals deletes the journals for whose last moment goes returns true.
func (w *Writer) deleteJournals(ctx context.Context, goes func(last time.Time) bool) error {
	journals, err := listJournals(ctx, w.cfg.Bucket)
	if err != nil {
		return err
	}

	var old []gc.Garbage
	for _, k := range journals {
		if goes(k.last) {
			old = append(old, garbage(k.key, k.last))
		}
	}
	return w.gc.Collect(ctx, inventory.Backups, old)
}
