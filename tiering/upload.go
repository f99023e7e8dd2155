package tiering

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"varve/commitlog"
	"varve/internal/config"
	"varve/internal/kafkaerr"
	"varve/metadata"
	"varve/replica"
)

// nextUpload picks the next segment to upload, and the offset in it from which on the bucket lacks
// it: another leader may have sealed its segments at other offsets, so that a part of this one is
// there. It is the first local segment that ends above tiered and above the log start. ok is false
// until that is sealed and lies wholly below the last stable offset. Then no open transaction
// reaches into it, and its transaction index is final.
func nextUpload(local []commitlog.SegmentInfo, tiered int64, o replica.Offsets) (s commitlog.SegmentInfo, from int64,
	ok bool) {
	for _, s := range local {
		if s.EndOffset > max(tiered, o.LogStart) && s.EndOffset > s.BaseOffset {
			return s, max(s.BaseOffset, tiered), s.Sealed && s.EndOffset <= o.LastStable
		}
	}
	return s, 0, false
}

// sealQuiet seals the active segment if its records have waited long enough for their upload.
// Followers do so, too: only sealed segments can leave their disks. A compacted log stays there.
func sealQuiet(p partition) error {
	cfg := p.Config()
	if !cfg.RemoteStorage && !(cfg.RemoteCopy && p.Leading()) || cfg.RemoteCopyDisabled {
		return nil
	}
	if err := p.RollIfDue(time.Now(), config.Milliseconds(cfg.UploadMaxAgeMs)); err != nil {
		return fmt.Errorf("sealing a quiet segment: %w", err)
	}
	return nil
}

// uploadSealed uploads all segments that can be uploaded, the oldest first, while this broker
// leads. It stops at the first error, and a later pass tries again under new keys. With
// remote.log.copy.disable it only finds out what the bucket has, which trimming has to know.
func (m *Manager) uploadSealed(ctx context.Context, p partition) error {
	epoch := p.LeaderEpoch()
	for again := true; again && ctx.Err() == nil && p.Leading() && p.Log().Sealed() > 0; {
		// A backlog may take hours. Meanwhile settings change, or a restored cluster takes the
		// bucket.
		cfg := p.Config()
		if !cfg.InBucket() || m.evicted.Load() {
			break
		}

		rows, err := m.rows(ctx, p)
		if err != nil {
			return err
		}
		has, err := m.updateCoverage(ctx, p, epoch, rows)
		if err != nil {
			return err
		}

		// From shared.to on, the bucket has other records than the leader. Without epochs there
		// is nothing to compare.
		shared := has.sharedWith(p.Log().Epochs())
		differs := shared.to < has.to && shared.epochs != nil

		switch {
		case cfg.RemoteCopy || has.copied:
			again, err = m.updateCopy(ctx, p, epoch, rows, differs)
		case differs: // they make room for those of the leader
			err = m.disown(ctx, p, epoch, rows, shared.to)
		default:
			again, err = m.uploadNext(ctx, p, epoch, rows, false)
			if errors.Is(err, errCompacted) { // the topic was compacted before
				again, err = m.updateCopy(ctx, p, epoch, rows, false)
			}
		}
		if err != nil {
			return err
		}
	}
	return ctx.Err()
}

// uploadNext uploads the next segment that rows, the live ones, lack. It may pass damaged ones
// (passed.go). again is false if there is none yet. With copied it belongs to the copy of a
// compacted log. The error is errCompacted if it cannot be added because the log was compacted.
func (m *Manager) uploadNext(ctx context.Context, p partition, epoch int32, rows []metadata.RemoteSegment,
	copied bool) (again bool, err error) {
	o := p.Offsets()
	tiered := tieredEnd(rows)

	// Removed records come first: no upload goes back for them.
	if !copied && m.isRescued(p.Config()) {
		if found, err := m.uploadRemoved(ctx, p, epoch, rows, o.LogStart); found || err != nil {
			return found, err
		}
	}
	if copied {
		if found, err := m.addRemoved(ctx, p, epoch, rows, o.LogStart); found || err != nil {
			return found, err
		}
	}

	// Gaps come next. Damage in one of them must not hold up the segments at the end.
	if !copied {
		found, err := m.uploadPassed(ctx, p, epoch, rows, o.LastStable)
		if found || err != nil && !isLocalDamage(err) {
			return found, err
		}
	}

	local := p.Log().Segments()
	s, from, ok := nextUpload(local, tiered, o)
	passed := from
	for ok && !copied && m.mayPass(p, s) {
		s, from, ok = nextUpload(local, s.EndOffset, o)
	}
	if !ok || p.Config().RemoteCopyDisabled {
		return false, nil
	}

	if err := m.checkAddable(ctx, p, rows); err != nil {
		return false, err
	}

	// The local log may begin behind the end of the bucket. Another replica may
	// still have the records between the two.
	if lacks := (gap{max(tiered, o.LogStart), o.LocalStart}); lacks.from < lacks.to {
		left, err := m.leaveToOthers(ctx, p, lacks)
		if left || err != nil {
			return false, err
		}
		m.log.Error("records are neither in the bucket nor in the leader's log", "topic", p.Topic(),
			"partition", p.Key().Partition, "first_offset", lacks.from, "end_offset", lacks.to,
			"hint", "uploads go on after them")
	}

	err = m.uploadSegment(ctx, p, epoch, restOf(s, from), rows, copied)
	if err == nil && passed < from {
		m.log.Warn("uploads have skipped a damaged segment", "topic", p.Topic(), "partition", p.Key().Partition,
			"first_offset", passed, "end_offset", from, "hint", "the bucket lacks these records until it is repaired")
	}
	if err != nil && !errors.Is(err, errCompacted) {
		err = fmt.Errorf("uploading [%d, %d): %w", from, s.EndOffset, err)
	}
	return err == nil, err
}

// disown gives up the live segments from offset on, because they hold other records than the
// leader's log, or because their history is lost. The log may have lost its end, and given these
// offsets out again. It is the log that counts, and it is uploaded in their place. Segments that it
// can no longer replace are kept, which is an error.
func (m *Manager) disown(ctx context.Context, p partition, epoch int32, rows []metadata.RemoteSegment,
	offset int64) error {
	others := rows[segmentOf(rows, offset):]

	// These segments are about to leave the bucket, and must no longer be a reason to trim the log.
	m.trimming.Lock()
	has := m.coverages.get(p.Key())
	m.coverages.set(p.Key(), coverage{})
	m.trimming.Unlock()

	// The leader must have all that the bucket gives up, or records would be lost.
	if o := p.Offsets(); max(others[0].BaseOffset, o.LogStart) < o.LocalStart {
		m.coverages.set(p.Key(), has)
		return kafkaerr.New(kerr.KafkaStorageError,
			"from offset %d on the bucket has other records than the leader's log, which begins at %d and cannot "+
				"replace them: uploads go on when retention has passed them", offset, o.LocalStart)
	}

	m.log.Warn("segments in the bucket are not the leader's: replacing them", "topic", p.Topic(),
		"partition", p.Key().Partition, "offset", offset, "end_offset", tieredEnd(rows), "segments", len(others))
	defer m.rescues.forget(p.Key())
	return m.publisher.commit(ctx, m.editOf(p, epoch, metadata.CauseDisown, idsOf(others)...))
}

// A segmentPart is what the sealed segment at base has of the offsets [from, to).
type segmentPart struct{ base, from, to int64 }

// restOf returns the part of s from offset from on.
func restOf(s commitlog.SegmentInfo, from int64) segmentPart {
	return segmentPart{s.BaseOffset, from, math.MaxInt64}
}

// uploadSegment takes a part of a segment from intent to live. rows are the live segments.
// copied is that of uploadNext.
func (m *Manager) uploadSegment(ctx context.Context, p partition, epoch int32, part segmentPart,
	rows []metadata.RemoteSegment, copied bool) error {
	ctx, cancel := m.uploadTime(ctx)
	defer cancel()

	at := bordersOf(p.Log(), rows, part)
	holed, err := checkDoubts(ctx, p, at)
	if err != nil {
		return err
	}
	u, err := openUpload(p, part)
	if err != nil {
		return err
	}
	defer u.release()

	if copied && !u.sum.Whole {
		return errCompacted
	}
	if copied {
		u.Segment.Reason = metadata.CopyOfCompacted
	} else if err := m.carryOpen(ctx, p.Log(), rows, u); err != nil {
		return err
	}
	if mayHaveGaps(p) {
		if err := u.listAcross(p.Log(), at); err != nil {
			return err
		}
		u.mayLackOpen = u.mayLackOpen || holed
	}
	return m.addUpload(ctx, p, epoch, u, rows)
}

// uploadTime bounds uploads that begin now. The sweeper takes the objects of an intent older than
// IntentGrace for orphans. What came to the bucket after that would stay there.
func (m *Manager) uploadTime(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, m.cfg.IntentGrace/4*3)
}

// An upload is a sealed segment, or a part of one, on its way into the bucket. Its batches are sent
// from the segment's own file.
type upload struct {
	*built
	release func() // lets go of the file
	started time.Time
}

// openUpload opens a part of a segment, and reads it once.
func openUpload(p partition, part segmentPart) (*upload, error) {
	started := time.Now()
	sealed, err := p.Log().OpenSealedPart(part.base, part.from, part.to)
	if err != nil {
		return nil, err
	}

	// When the bytes are damaged, Verify notes that of the segment, and it is repaired.
	b, err := build(sealedSource(p.Topic(), p.Key(), sealed))
	if err != nil {
		sealed.Release()
		return nil, errors.Join(p.Log().Verify(part.base), err)
	}

	b.txnEnds = p.Log().TxnEnds(b.Producers, b.Segment.EndOffset)

	// A log forgets the leader epochs below its start. The batches still have them.
	if len(b.LeaderEpochs) == 0 {
		b.LeaderEpochs = b.sum.Epochs
	}
	return &upload{built: b, release: sealed.Release, started: started}, nil
}

// addUpload makes u live beside rows, the live segments.
func (m *Manager) addUpload(ctx context.Context, p partition, epoch int32, u *upload,
	rows []metadata.RemoteSegment) error {
	edit := m.editOf(p, epoch, metadata.CauseUpload)
	edit.Tiered = tieredEnd(rows)
	if err := m.publisher.publish(ctx, edit, u.built); err != nil {
		return err
	}
	m.rescues.finish(p.Key(), epoch, u.Segment.EndOffset)

	// updateCoverage fills in the range.
	m.coverages.set(p.Key(), coverage{newest: u.Segment.ID, epochs: u.LeaderEpochs})
	m.metrics.uploaded(u.Segment, time.Since(u.started))
	return nil
}
