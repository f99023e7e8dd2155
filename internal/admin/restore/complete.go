package restore

import (
	"context"
	"maps"

	"varve/internal/base/textfmt"
	"varve/internal/replication/bucketpath"
	"varve/internal/store/postgres"
	"varve/metadata"
)

// findComplete returns the partitions that come back with all that was acknowledged: the bucket was in the ISR of a
// strict topic, and nothing shows that it has lost a record. im is the metadata after the disks were given up.
func (r *run) findComplete(ctx context.Context, im *metadata.Image, remnants []postgres.Remnant,
	back []postgres.SetBack) (map[metadata.TopicPartition]bool, error) {
	if !r.hasAllEvidence() {
		return nil, nil
	}
	finals, err := r.finalOffsets(ctx, im)
	if err != nil {
		return nil, err
	}

	shipped := r.shipped
	summarized := shipped.index.SummarizedEnds(shipped.backup.Rank)
	complete := map[metadata.TopicPartition]bool{}
	for _, remnant := range remnants {
		tp := partitionNamed(im, remnant.Topic, remnant.Partition)
		if im.Partition(tp) == nil || len(r.report.abortedIn[tp.TopicID]) > 0 {
			continue
		}
		end, isAll := shipped.index.AcknowledgedEnd(tp, shipped.backup, bucketpath.StaysInSync(shipped.image, tp))
		if isAll && remnant.End >= max(end, finals[tp], summarized[tp]) {
			complete[tp] = true
		}
	}

	for _, b := range back {
		delete(complete, partitionNamed(im, b.Topic, b.Partition))
	}
	for _, h := range r.report.Holes {
		delete(complete, partitionNamed(im, h.Topic, h.Partition))
	}
	for _, gap := range r.report.Tails.Gaps {
		delete(complete, partitionNamed(im, gap.Topic, gap.Partition))
	}
	for _, l := range r.differences.LeftAlone {
		delete(complete, l.Segment.TopicPartition)
	}
	return complete, nil
}

// hasAllEvidence reports whether the restore has seen the newest backup, and all tail objects. Any other might have
// records of any partition, or other settings. A clone's source goes on.
func (r *run) hasAllEvidence() bool {
	if r.Clone || r.shipped.undo || r.KeepDatabase {
		return false
	}
	index := r.shipped.index
	return !index.Newest().IsZero() && len(index.Damaged()) == 0 && len(index.MissingSince(r.report.MetadataOf)) == 0
}

// finalOffsets returns those of the backup. Each partition has a leader once the disks are given up.
func (r *run) finalOffsets(ctx context.Context, im *metadata.Image) (map[metadata.TopicPartition]int64, error) {
	all := map[metadata.TopicPartition]int64{}
	for id := range im.Brokers {
		led, err := r.store.FinalOffsets(ctx, id)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, led)
	}
	return all, nil
}

// sayComplete names the two cases that leave no trace in the bucket.
func (r *run) sayComplete() {
	if len(r.complete) == 0 {
		return
	}
	knownUntil := r.report.MetadataOf
	if newest := r.shipped.index.Newest(); newest.After(knownUntil) {
		knownUntil = newest
	}
	r.report.say("%s acknowledged only what the bucket had, and lost nothing. The bucket was last written at %s: "+
		"that does not hold if you changed a topic's path or fallback about then or later, or if this is a copy of "+
		"the bucket that lags", textfmt.Count(len(r.complete), "partition"), textfmt.UTC(knownUntil))
}

// partitionNamed returns the zero value unless im has a visible topic of that name.
func partitionNamed(im *metadata.Image, topic string, partition int32) metadata.TopicPartition {
	t := im.ByName[topic]
	if !t.IsVisible() {
		return metadata.TopicPartition{}
	}
	return metadata.TopicPartition{TopicID: t.ID, Partition: partition}
}
