package tiering

import (
	"context"
	"errors"
	"fmt"
	"time"

	"varve/commitlog"
	"varve/internal/config"
	"varve/metadata"
	"varve/replica"
)

// Retention and DeleteRecords may remove records that the bucket does not have yet. Clients see the
// new log start at once. But the segments stay on the disks of all replicas, and the leader uploads
// them as it does any other. The next check of retention dooms them in the bucket, where they can
// be restored for the time of Config.Undelete.
//
// A broker gives such segments up if its disk is nearly full, if they are damaged, if they have
// waited for the time of Config.Undelete, or if they have held up other uploads for that of
// Config.RescueTime.

// removedSegments returns the sealed segments that have records from done on, and none from the log
// start on.
func removedSegments(local []commitlog.SegmentInfo, done, logStart int64) (removed []commitlog.SegmentInfo) {
	for _, s := range local {
		if s.Sealed && s.Bytes > 0 && done < s.EndOffset && s.EndOffset <= logStart {
			removed = append(removed, s)
		}
	}
	return removed
}

// isRescued returns true if removed records of a topic with these settings are still uploaded.
func (m *Manager) isRescued(c *config.Topic) bool {
	return m.cfg.Bucket != nil && c.RemoteStorage && !c.RemoteCopyDisabled && m.cfg.Undelete() > 0 ||
		m.isRescuedToCopy(c)
}

// waiting returns the segments below the log start of p that may still lack in the bucket.
func (m *Manager) waiting(p *replica.Partition) []commitlog.SegmentInfo {
	l := p.Log()
	if l.Sealed() == 0 || l.LogStart() <= l.FirstSegment() || !m.isRescued(p.Config()) {
		return nil
	}
	return removedSegments(l.Segments(), m.rescues.get(p.Key(), p.LeaderEpoch()).done, l.LogStart())
}

// droppable returns the offset below which removed records may leave the disk.
func (m *Manager) droppable(p *replica.Partition) int64 {
	logStart := p.Log().LogStart()

	// The settings are read once: a topic whose uploads are switched on must not count as neither.
	c := p.Config()
	withheld := m.isWithheld(c)
	if !withheld && !m.isRescued(c) {
		return logStart
	}

	// A standby of Postgres that takes over may not know of the newest uploads.
	end := m.rescues.get(p.Key(), p.LeaderEpoch()).settled(m.cfg.StandbyLag, time.Now())
	if withheld {
		end = max(end, m.stays.over(p.Key()))
	}
	return min(logStart, end)
}

// learnUploads asks Postgres which of the waiting segments the bucket has by now. Followers have no
// other way to know.
func (m *Manager) learnUploads(ctx context.Context) (failed error) {
	here := map[metadata.TopicPartition]bool{}
	m.cfg.Partitions.All(func(p *replica.Partition) {
		here[p.Key()] = true

		// With remote.log.copy.disable, the bucket has what was uploaded before.
		if failed == nil && (len(m.waiting(p)) > 0 || p.Config().RemoteStorage && len(m.withheldSegments(p)) > 0) {
			failed = m.learnUploadsOf(ctx, p.Key(), p.LeaderEpoch(), p.Log().LogStart())
		}
	})
	m.rescues.retainOnly(func(tp metadata.TopicPartition) bool { return here[tp] })
	return failed
}

// learnUploadsOf notes which records below logStart the bucket has. Segments above it may be of
// another history, which the leader has yet to replace.
func (m *Manager) learnUploadsOf(ctx context.Context, tp metadata.TopicPartition, epoch int32, logStart int64) error {
	end, err := m.cfg.Ledger.UploadedEnd(ctx, tp)
	if err == nil {
		m.rescues.finish(tp, epoch, min(end, logStart))
	}
	return err
}

// backlog returns the local segments that lie below logStart, and that the bucket lacks. The bucket
// lacks the first one from the offset from on. Live segments end at tiered.
func (m *Manager) backlog(ctx context.Context, p partition, epoch int32, tiered,
	logStart int64) (removed []commitlog.SegmentInfo, from int64, err error) {
	local := p.Log().Segments()
	if len(removedSegments(local, max(tiered, m.rescues.get(p.Key(), epoch).done), logStart)) == 0 {
		return nil, 0, nil
	}

	// An earlier leader may have uploaded them. Live segments do not tell once these are doomed.
	if err := m.learnUploadsOf(ctx, p.Key(), epoch, logStart); err != nil {
		return nil, 0, err
	}
	done := max(tiered, m.rescues.get(p.Key(), epoch).done)
	removed = removedSegments(local, done, logStart)
	if len(removed) == 0 {
		return nil, 0, nil
	}
	return removed, max(removed[0].BaseOffset, done), nil
}

// uploadRemoved uploads the oldest one of the local segments that lie below logStart, and that the
// bucket lacks, or gives some of them up. found is false if there is none. rows are the live
// segments.
func (m *Manager) uploadRemoved(ctx context.Context, p partition, epoch int32, rows []metadata.RemoteSegment,
	logStart int64) (found bool, err error) {
	return m.rescueWith(ctx, p, epoch, rows, logStart, func(part segmentPart) error {
		return m.uploadSegment(ctx, p, epoch, part, rows, false)
	})
}

// rescueWith is uploadRemoved with the function that uploads a part of a segment.
func (m *Manager) rescueWith(ctx context.Context, p partition, epoch int32, rows []metadata.RemoteSegment,
	logStart int64, upload func(segmentPart) error) (found bool, err error) {
	tiered := tieredEnd(rows)
	removed, from, err := m.backlog(ctx, p, epoch, tiered, logStart)
	if err != nil {
		return false, err
	}
	if len(removed) == 0 {
		m.rescues.noteAhead(p.Key(), epoch, false)
		return false, nil
	}

	// Records that clients can read have no other copy than those on the disks while they wait.
	_, _, readableWaits := nextUpload(p.Log().Segments(), tiered, p.Offsets())
	r := m.rescues.get(p.Key(), epoch)

	// Those of a withheld topic have never had one. Its uploads were switched on for the removed
	// records, which may be those of a whole day.
	readableWaits = readableWaits && removed[0].EndOffset > r.withheld
	if readableWaits && !r.ahead.IsZero() && time.Since(r.ahead) > m.cfg.RescueTime {
		m.giveUpRemoved(p.Key(), epoch, removed[len(removed)-1].EndOffset,
			"they hold up the upload of records that clients can read")
		return true, nil
	}

	s := removed[0]
	err = upload(restOf(s, from))
	if errors.Is(err, errNotAddable) {
		m.giveUpRemoved(p.Key(), epoch, s.EndOffset, err.Error())
		return true, nil
	}

	// Records that clients can read must not wait behind a segment that cannot be uploaded.
	if isLocalDamage(err) {
		m.giveUpRemoved(p.Key(), epoch, s.EndOffset, "their segment is damaged")
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("uploading the removed records [%d, %d): %w", from, s.EndOffset, err)
	}

	// The wait counts from an upload that has succeeded. While the bucket is away, nobody gains if
	// removed records are given up.
	m.rescues.noteAhead(p.Key(), epoch, readableWaits)
	return true, nil
}

// isLocalDamage returns true if an upload has failed for the bytes of its segment. Summarize checks
// more than the log does.
func isLocalDamage(err error) bool {
	_, corrupt := errors.AsType[*commitlog.CorruptionError](err)
	return corrupt || errors.Is(err, errDamaged) || errors.Is(err, errDisplaced)
}

// limitWaiting gives up the removed records of p that have waited for the time of Config.Undelete.
// They would not be restorable any more if the bucket had got them at once.
func (m *Manager) limitWaiting(p *replica.Partition) {
	epoch := p.LeaderEpoch()
	waiting := m.waiting(p)
	if len(waiting) == 0 {
		return
	}

	r := m.rescues.await(p.Key(), epoch, waiting[len(waiting)-1].EndOffset, time.Now())
	if r.awaited > r.done && time.Since(r.since) > m.cfg.Undelete() {
		m.giveUpRemoved(p.Key(), epoch, r.awaited, "they were not uploaded within varve.undelete.ms")
	}
}

// dropRemoved deletes the removed records of partitions from a disk that is nearly full, until need
// bytes are free. It returns how many bytes it has freed. REQUIRES: m.trimming.
func (m *Manager) dropRemoved(partitions []*replica.Partition, need int64) (freed int64) {
	for _, p := range partitions {
		if freed >= need {
			break
		}

		// Without room for a new segment this fails, and the sealed ones go all the same.
		_ = sealDeleted(p, 0)
		removed := removedSegments(p.Log().Segments(), 0, p.Log().LogStart())
		if len(removed) == 0 {
			continue
		}

		// Those that wait only for a standby of Postgres go, too. The bucket has them.
		end := removed[len(removed)-1].EndOffset
		if len(m.waiting(p)) > 0 {
			m.giveUpRemoved(p.Key(), p.LeaderEpoch(), end, "the log directory is nearly full")
		}
		if m.trim(p, end) != nil { // trimPass tries it again, and reports it
			continue
		}
		for _, s := range removed {
			freed += s.Bytes
		}
	}
	return freed
}

// giveUpRemoved lets the removed records of tp below end leave the disk without an upload.
func (m *Manager) giveUpRemoved(tp metadata.TopicPartition, epoch int32, end int64, reason string) {
	m.rescues.finish(tp, epoch, end)
	m.warnGivenUp(tp, end, reason)
}

// warnGivenUp logs that the removed records of tp below end leave the disk without an upload.
func (m *Manager) warnGivenUp(tp metadata.TopicPartition, end int64, reason string) {
	m.log.Warn("removed records leave the disk before their upload", "topic", m.topic(tp), "partition", tp.Partition,
		"end_offset", end, "reason", reason, "hint", "they cannot be restored, unless another broker uploads them")
}
