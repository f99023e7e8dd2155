package backup

import (
	"cmp"
	"context"
	"slices"

	"varve/metadata"
)

// NoOffset stands for the offset of a group that has none in a partition.
const NoOffset = -1

// A Loss is what a restore would lose although nothing is wrong with the bucket: records that are
// neither shipped nor uploaded yet, and what groups have committed since the backup.
type Loss struct {
	Tails    []Tail    // by topic, partition and offset
	Setbacks []Setback // by group, topic and partition
}

// A Tail is the offsets [From, End) of a partition, which only the brokers' disks have. It lies
// behind the last segment, or in a gap before one. Of a gap the disks may have nothing either.
type Tail struct {
	Topic     string
	Partition int32
	From, End int64
	// AtLeast is true if the leader has not said where the log ends. End is then the greatest
	// offset that a group has committed, or From.
	AtLeast bool
}

// A Setback is an offset of a group that would be another one after a restore.
type Setback struct {
	Group        string
	Topic        string
	Partition    int32
	Now          int64
	Restored     int64 // if the brokers still have their disks; may be NoOffset
	WithoutDisks int64 // may be NoOffset
}

// A standing says how far partitions and groups have come.
type standing struct {
	ends    map[metadata.TopicPartition]int64
	offsets map[metadata.GroupPartition]int64
}

// readLive returns how far the live cluster has come. It returns nothing if d has no LogEnds.
func (d Drill) readLive(ctx context.Context) (live standing, err error) {
	if d.LogEnds == nil {
		return live, nil
	}
	live.ends = d.LogEnds(ctx)
	live.offsets, err = d.Live.AllOffsets(ctx)
	return live, err
}

// measureLoss compares the restored database with what the live cluster had when the drill began.
// It returns nothing if d has no LogEnds.
func (d Drill) measureLoss(ctx context.Context, live standing, restored Restored,
	shipped map[metadata.TopicPartition]int64) (Loss, error) {
	if d.LogEnds == nil {
		return Loss{}, nil
	}

	im, err := d.Live.Snapshot(ctx)
	if err != nil {
		return Loss{}, err
	}
	totals, err := restored.SegmentTotals(ctx)
	if err != nil {
		return Loss{}, err
	}
	offsets, err := restored.AllOffsets(ctx)
	if err != nil {
		return Loss{}, err
	}

	after := standing{ends: endOffsets(totals), offsets: offsets}
	for tp, end := range shipped {
		after.ends[tp] = max(after.ends[tp], end)
	}
	tails := findTails(im, live, after)
	for _, total := range totals {
		p := im.Partition(total.TopicPartition)
		if p == nil {
			continue // somebody has deleted the topic meanwhile
		}
		gaps, err := findGaps(ctx, restored, im.Topics[total.TopicID].Name, p)
		if err != nil {
			return Loss{}, err
		}
		tails = append(tails, gaps...)
	}

	slices.SortFunc(tails, func(a, b Tail) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From))
	})
	return Loss{Tails: tails, Setbacks: findSetbacks(im, live, after)}, nil
}

// gapsPage is how many segments findGaps reads at a time.
const gapsPage = 1000

// findGaps returns the offsets of p from its log start on that lie before a restored segment, and
// in none. Uploads leave such a gap when they pass a damaged segment.
func findGaps(ctx context.Context, restored Segments, topic string, p *metadata.Partition) (gaps []Tail, err error) {
	for next := p.LogStartOffset; ; {
		rows, err := restored.LiveSegments(ctx, p.TopicPartition, next, gapsPage)
		if err != nil {
			return nil, err
		}
		for i := range rows {
			if rows[i].BaseOffset > next {
				gaps = append(gaps, Tail{Topic: topic, Partition: p.Partition, From: next, End: rows[i].BaseOffset})
			}
			next = rows[i].EndOffset
		}
		if len(rows) < gapsPage {
			return gaps, nil
		}
	}
}

// findTails returns the partitions whose logs go on behind what a restore has, and those of which
// nobody knows that.
func findTails(im *metadata.Image, live, restored standing) (tails []Tail) {
	read := map[metadata.TopicPartition]int64{}
	for at, offset := range live.offsets {
		read[at.TopicPartition] = max(read[at.TopicPartition], offset)
	}

	for _, topic := range im.Topics {
		if topic.IsInternal() { // it is written again from Postgres
			continue
		}
		for _, p := range topic.Partitions {
			from := restored.endOf(p)
			end, told := live.ends[p.TopicPartition]
			if !told {
				end = max(from, read[p.TopicPartition])
			}
			if end > from || !told {
				tails = append(tails, Tail{topic.Name, p.Partition, from, end, !told})
			}
		}
	}
	return tails
}

// endOf returns where p ends if it has only what the bucket has. Records below the log start are
// gone already, so nobody loses them.
func (s standing) endOf(p *metadata.Partition) int64 {
	return max(s.ends[p.TopicPartition], p.LogStartOffset)
}

// findSetbacks returns the committed offsets that a restore would change.
func findSetbacks(im *metadata.Image, live, restored standing) (all []Setback) {
	for at, now := range live.offsets {
		topic := im.Topics[at.TopicID]
		if topic == nil || at.Partition < 0 || int(at.Partition) >= len(topic.Partitions) {
			continue // somebody has deleted the topic meanwhile
		}

		then, found := restored.offsets[at]
		if !found {
			then = NoOffset
		}
		withoutDisks := min(then, restored.endOf(topic.Partitions[at.Partition]))
		if then != now || withoutDisks != now {
			all = append(all, Setback{at.Group, topic.Name, at.Partition, now, then, withoutDisks})
		}
	}

	slices.SortFunc(all, func(a, b Setback) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic),
			cmp.Compare(a.Partition, b.Partition))
	})
	return all
}
