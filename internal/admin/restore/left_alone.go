package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"varve/backup"
	"varve/internal/base/textfmt"
	"varve/tiering"
)

// A leftAlone is a backup.LeftAlone. To is one past the last offset.
type leftAlone struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"first_offset"`
	To        int64  `json:"end_offset"`
	Key       string `json:"key"`
	Reason    string `json:"reason"`
}

// addLeftAlone names the uploads that are not taken over. Those that follow each other share a line.
func (report *Report) addLeftAlone(all []backup.LeftAlone) {
	var lines []leftAlone
	for _, l := range all {
		s := leftAlone{l.Topic, l.Segment.TopicPartition.Partition, l.Segment.BaseOffset, l.Segment.EndOffset,
			tiering.LogKey(&l.Segment), string(l.Why)}
		report.LeftAlone = append(report.LeftAlone, s)

		if n := len(lines) - 1; n >= 0 && lines[n].Topic == s.Topic && lines[n].Partition == s.Partition &&
			lines[n].Reason == s.Reason && lines[n].To >= s.From {
			lines[n].To = max(lines[n].To, s.To)
			continue
		}
		lines = append(lines, s)
	}

	for _, l := range lines {
		report.say("%s-%d: offsets %s were uploaded, and are left alone: %s. The first object is %s", l.Topic,
			l.Partition, textfmt.OffsetRange(l.From, l.To), l.Reason, l.Key)
	}
}

// unreadableUploads returns those that are damaged or archived. One with a single object is not among
// them: every broker that is killed may leave that.
func unreadableUploads(d backup.Differences) []backup.LeftAlone {
	whole := map[uuid.UUID]bool{}
	for i := range d.Unknown {
		whole[d.Unknown[i].ID] = true
	}
	return slices.DeleteFunc(slices.Clone(d.LeftAlone), func(l backup.LeftAlone) bool {
		return l.Why != backup.Unreadable || !whole[l.Segment.ID]
	})
}

// refuseReuse fails if a log would go on before the end of an upload that cannot be read.
func (r *run) refuseReuse(ctx context.Context) error {
	for _, l := range r.report.unreadable {
		s := &l.Segment
		p, err := r.store.PartitionSegments(ctx, s.TopicPartition, s.EndOffset)
		if err != nil || r.SkipUnreadable || r.Clone {
			return err
		}
		if n := len(p.Live); p.Exists && p.LogStart < s.EndOffset && (n == 0 || p.Live[n-1].EndOffset < s.EndOffset) {
			return fmt.Errorf("offsets %s of %s-%d are damaged or archived, and new records would reuse them: make %s "+
				"and its index readable, or give them up with --skip-unreadable",
				textfmt.OffsetRange(s.BaseOffset, s.EndOffset), l.Topic, s.TopicPartition.Partition, tiering.LogKey(s))
		}
	}
	return nil
}
