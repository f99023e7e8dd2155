package upload

import (
	"time"

	"varve/replica"
)

// sampleBacklog tells the Deferral how far uploads are behind, unless it has just been told.
func (up *Uploader) sampleBacklog() {
	if up.Config.Partitions == nil { // then nothing is compressed
		return
	}
	up.backlogSamples.Do(func() {
		var bytes int64
		up.Config.Partitions.Each(func(p *replica.Partition) { bytes += up.backlogOf(p) })
		up.Deferral.NoteBacklog(time.Now(), bytes)
	})
}

// backlogOf returns the size of the segments of p that wait for nothing but their turn.
func (up *Uploader) backlogOf(p *replica.Partition) (bytes int64) {
	live, _ := up.Catalog.Packed(p.Key())
	if cfg := p.Config(); live == nil || !cfg.InBucket() || cfg.RemoteCopyDisabled {
		return 0
	}

	stable := p.Offsets().LastStable
	for _, s := range p.Log().Segments() {
		if s.Sealed && s.EndOffset > live.To && s.EndOffset <= stable {
			bytes += s.Bytes
		}
	}
	return bytes
}
