package tier

import (
	"math"
	"slices"
	"sync"
	"time"

	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

const (
	// minBacklog is how many bytes may wait for their upload without being a reason for anything.
	minBacklog = 64 << 20
	// Uploads are behind once they have run for behindAfter intervals without lowering their backlog. They count as
	// behind for behindFor intervals more, because each return to compression lets the backlog grow for a while.
	behindAfter, behindFor = 2, 10
	// bucketLead is how many times faster than compression the bucket has to be for raw uploads to gain.
	bucketLead = 1.5
	// maxClockLead is how far a segment's timestamps may be ahead. No rewrite takes it until they have passed.
	maxClockLead = time.Hour
)

// A Deferral decides when uploads leave compression to a later rewrite: while they are behind even at the fastest
// level, and compression is what holds them up. If the bucket does, larger objects would make it worse. It is safe for
// concurrent use.
type Deferral struct {
	// Interval is how often sealed segments are looked for. A backlog builds up for that long in any case.
	Interval time.Duration
	// Compressing counts the bytes of segments at the fastest level, and Sending those of all objects.
	Compressing, Sending manifest.Meter

	mu struct {
		sync.Mutex
		uploading      int       // partitions
		lowest         int64     // backlog since the last break of uploads
		lowestAt       time.Time // zero: there is no sample since then
		usedDefault    bool      // since lowestAt, an upload has begun at the default level
		behindUntil    time.Time
		deferUntil     time.Time // they are behind at the fastest level
		suspendedUntil time.Time
	}
}

// BeginUploads notes that a partition begins to upload what it has sealed. EndUploads must follow.
func (d *Deferral) BeginUploads() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.uploading++
}

// EndUploads notes that a partition has nothing more to upload. othersWait says whether any wait for their turn.
func (d *Deferral) EndUploads(othersWait bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.uploading--
	if d.mu.uploading == 0 && !othersWait {
		d.mu.lowestAt = time.Time{}
	}
}

// NoteBacklog takes a sample of the bytes that could be uploaded now.
func (d *Deferral) NoteBacklog(now time.Time, bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	m := &d.mu
	if !m.lowestAt.IsZero() && bytes >= max(m.lowest, minBacklog) {
		if now.Sub(m.lowestAt) < behindAfter*d.Interval {
			return
		}
		m.behindUntil = now.Add(behindFor * d.Interval)
		if !m.usedDefault {
			m.deferUntil = m.behindUntil
			return
		}
	}

	// All is well, or the fastest level gets its own try from here on.
	m.lowest, m.lowestAt = bytes, now
	m.usedDefault = false
}

// ChooseLevel returns the level for an upload that begins now, and notes it.
func (d *Deferral) ChooseLevel(now time.Time, cpuIsShort bool) segment.Level {
	d.mu.Lock()
	defer d.mu.Unlock()
	if cpuIsShort || now.Before(d.mu.behindUntil) {
		return segment.FastestLevel
	}
	d.mu.usedDefault = true
	return segment.DefaultLevel
}

// IsBehind reports whether uploads do not keep up, for whatever reason.
func (d *Deferral) IsBehind(now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return now.Before(d.mu.behindUntil)
}

// Suspend has uploads compress until then, even if they are behind.
func (d *Deferral) Suspend(until time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.suspendedUntil = until
}

// Applies reports whether an upload that begins now is to defer compression.
func (d *Deferral) Applies(now time.Time) bool {
	compression := d.Compressing.Rate()
	if compression == 0 || d.Sending.Rate() < bucketLead*compression {
		return false
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	return now.Before(d.mu.deferUntil) && !now.Before(d.mu.suspendedUntil)
}

// defersCompression reports whether the upload of row, a segment of p, defers compression.
func (s *State) defersCompression(p Partition, row *metadata.RemoteSegment) bool {
	// A rate limit says that bandwidth is scarcer than CPU.
	limited := s.Config.CopyRate != nil && s.Config.CopyRate() < math.MaxInt64
	return !limited && s.Deferral.Applies(time.Now()) && s.mayCompressLater(p, row)
}

// mayCompressLater reports whether the merge job will find row, and can rewrite it without a fee.
func (s *State) mayCompressLater(p Partition, row *metadata.RemoteSegment) bool {
	c := p.Config()
	live, _ := s.Catalog.Packed(p.Key())
	switch {
	case !c.RemoteStorage || c.CleanupCompact || row.Reason == metadata.CopyOfCompacted:
		return false
	case !slices.Contains(metadata.WarmClasses(), c.StorageClass):
		return false
	case s.Bucket.Source() != nil: // a clone could not tell its own segments from those of its source
		return false
	case live == nil || row.BaseOffset < live.To: // it fills a gap, which the job may have passed
		return false
	case row.MaxTimestamp < 0 || row.MaxTimestamp > s.Now().Add(maxClockLead).UnixMilli():
		return false
	}
	return row.LogBytes <= s.MaxRewriteBytes() // 0 while merges are off
}

// uploadPolicy returns how b, a segment of p, is compressed, and takes part in the Deferral. Rewrites are not urgent,
// and have a rate limit: they keep the default level, and take no part.
func (s *State) uploadPolicy(p Partition, b *segment.Built) manifest.UploadPolicy {
	if b.Lineage == nil || b.Lineage.Cause != metadata.CauseUpload {
		return manifest.UploadPolicy{}
	}
	policy := manifest.UploadPolicy{Level: s.uploadLevel(time.Now())}
	if b.Segment.LogBytes < segment.MinDeferredBytes { // it would measure only latency
		return policy
	}

	policy.DeferCompression = s.defersCompression(p, &b.Segment)
	policy.Sending = &s.Deferral.Sending
	if policy.Level == segment.FastestLevel { // deferring has to gain over this level
		policy.Compressing = &s.Deferral.Compressing
	}
	return policy
}
