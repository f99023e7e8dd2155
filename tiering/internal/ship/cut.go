package ship

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"varve/commitlog"
	"varve/commitlog/record"
	"varve/metadata"
	"varve/tiering/internal/tail"
)

const (
	// entryBytes and epochBytes are about what a slice or topic, and a leader epoch, take in a directory.
	entryBytes, epochBytes = 256, 48
	// maxTopicChanges is how many topics without slices an object describes.
	maxTopicChanges = 2000
	// uploadBacklog is from how many objects' worth on a partition's backlog is left to a running upload.
	uploadBacklog = 32
)

// A demand is what a partition has to ship: the offsets [from, to), of at most so many bytes.
type demand struct {
	*progress
	from, to, bytes int64
	highWatermark   int64
	isInSync        bool // see tail.Slice
}

// demands returns what led has to ship, the smallest first, and about how many bytes that is.
func (s *stream) demands(im *metadata.Image, led []*progress) (all []demand, bytes int64) {
	for _, p := range led {
		if im.Partition(p.Key()) == nil || s.isPaused(p) {
			continue
		}
		o := p.Offsets()
		d := demand{progress: p, from: max(s.cutOf(p).end, p.shipped().offset, o.LocalStart),
			highWatermark: o.HighWatermark, isInSync: im.Partition(p.Key()).BucketInSync}
		if d.to = max(d.from, o.HighWatermark); s.draining.Load() {
			d.to = max(d.from, o.End)
		} else if s.urgent {
			d.to = max(d.to, p.Log().Durable())
		}

		// Only a new copy of a compacted log gets past what compaction has touched.
		thinned := d.from < p.Log().Thinned()
		if thinned && !s.cutOf(p).awaitsCopy {
			s.Copies.EndPause(p.Key())
		}
		s.cutOf(p).awaitsCopy = thinned

		if d.from < d.to {
			d.bytes = p.Log().BytesFrom(d.from)
		}
		if thinned || d.bytes > uploadBacklog*s.maxBytes && s.isUploading(d) {
			d.to, d.bytes = d.from, 0
		}
		if d.from < d.to || !s.cutOf(p).opened || s.cutOf(p).logStart < o.LogStart {
			all = append(all, d)
			bytes += d.bytes + entryBytes
		}
	}
	slices.SortFunc(all, func(a, b demand) int { return cmp.Compare(a.bytes, b.bytes) })
	return all, bytes
}

// isUploading reports whether an upload of segments is about to cover the beginning of d.
func (s *stream) isUploading(d demand) bool {
	local := d.Log().Segments()
	return s.Uploads.Running(d.Key()) && d.from < local[len(local)-1].BaseOffset
}

// fill reads slices into o. Each demand gets an equal share of what the smaller ones have left, so a
// backlog in one partition delays no other. full is true if the size limit has left something out.
// A log that cannot be read is left out, too, and err tells of it. Batches go into the capacity of buf.
func (s *stream) fill(o *tail.Object, demands []demand, buf []byte) (full bool, err error) {
	room := s.maxBytes
	for i, d := range demands {
		if room <= 0 {
			full = true
			break
		}
		slice, failed := s.read(d, room/int64(len(demands)-i), buf)

		// The log may have been truncated or compacted under the read.
		if !d.isCurrent() || d.from < d.to && d.from < d.Log().Thinned() {
			continue
		}
		if d.unreadable.Store(nil); failed != nil {
			if d.from >= d.Log().LocalStart() {
				err = fmt.Errorf("reading %s-%d: %w", d.Topic(), d.Key().Partition, failed)
				d.unreadable.Store(&failed)
			}
			if len(slice.Batches) == 0 {
				continue
			}
		}
		full = full || len(slice.Batches) > 0 && slice.EndOffset < d.to
		room -= int64(len(slice.Batches) + entryBytes + epochBytes*len(slice.Epochs))
		o.Slices = append(o.Slices, slice)
		buf = slice.Batches[len(slice.Batches):]
	}
	return full, err
}

// sortSlices lets an erasure read a topic, and a follower its partitions, as few ranges.
func (s *stream) sortSlices(o *tail.Object, im *metadata.Image) {
	replicas := map[metadata.TopicPartition][]metadata.BrokerID{}
	for i := 0; i < len(o.Slices) && s.urgent; i++ {
		replicas[o.Slices[i].Key()] = slices.Sorted(slices.Values(im.Partition(o.Slices[i].Key()).Replicas))
	}
	slices.SortFunc(o.Slices, func(a, b tail.Slice) int {
		return cmp.Or(slices.Compare(replicas[a.Key()], replicas[b.Key()]), comparePartitions(a.Key(), b.Key()))
	})
}

// read returns a slice with up to share bytes of d, but at least one batch. After an error it has
// the batches before that.
func (s *stream) read(d demand, share int64, buf []byte) (slice tail.Slice, err error) {
	l := d.Log()
	slice = tail.Slice{TopicID: d.Key().TopicID, Partition: d.Key().Partition, LeaderEpoch: d.epoch,
		Opening: !s.cutOf(d.progress).opened, BaseOffset: d.from, EndOffset: d.from,
		LogStart: l.LogStart(), Committed: d.highWatermark, InSync: d.isInSync, Epochs: l.Epochs()}

	covered := min(d.from, s.Coverages.Get(d.Key()).SharedWith(slice.Epochs).To)
	slice.Epochs = epochsFrom(slice.Epochs, covered)

	slice.Batches = buf
	for slice.EndOffset < d.to {
		had := len(slice.Batches)
		data, err := appendBatches(slice.Batches, l, slice.EndOffset, d.to, int(share)-had)
		if err != nil || len(data) == had {
			return slice, err
		}
		for b, rest, err := record.Split(data[had:]); err == nil; b, rest, err = record.Split(rest) {
			slice.BaseOffset = min(slice.BaseOffset, b.BaseOffset()) // a log may start within a batch
			slice.EndOffset = b.LastOffset() + 1
		}
		slice.Batches = data
	}
	return slice, nil
}

// appendBatches appends whole batches of one segment to data: at least one if that is empty.
func appendBatches(data []byte, l *commitlog.Log, from, to int64, maxBytes int) ([]byte, error) {
	read, err := l.Read(from, to, maxBytes, len(data) == 0)
	if err != nil {
		return nil, err
	}
	defer read.Release()
	data, err = read.AppendTo(data)
	return data[:len(record.Whole(data))], err // with its capacity
}

// topicChanges returns an object with the topics that differ from what this stream has said of them.
// The leader of a topic's first partition speaks for it.
func (s *stream) topicChanges(im *metadata.Image) *tail.Object {
	o := &tail.Object{Cluster: s.Config.ClusterID, MetadataVersion: im.Version}
	if s.urgent {
		clear(s.described) // the other stream speaks for the topics
		return o
	}
	for id, t := range im.Topics {
		if len(t.Partitions) > 0 && t.Partitions[0].Leader == s.Config.Self && len(o.Topics) < maxTopicChanges {
			if now := describe(t); !isSame(now, s.described[id]) {
				o.Topics = append(o.Topics, now)
			}
		}
	}

	// A topic that Postgres has forgotten was not deleted.
	forgetful := im.Regressions != s.regressions
	s.regressions = im.Regressions
	for id := range s.described {
		if im.Topics[id] == nil && forgetful {
			delete(s.described, id)
		} else if im.Topics[id] == nil {
			o.Gone = append(o.Gone, id)
		}
	}
	return o
}

// addTopics describes the topics of o's slices.
func addTopics(o *tail.Object, im *metadata.Image) {
	has := map[metadata.TopicID]bool{}
	for _, t := range o.Topics {
		has[t.ID] = true
	}
	for _, slice := range o.Slices {
		if !has[slice.TopicID] {
			has[slice.TopicID] = true
			o.Topics = append(o.Topics, describe(im.Topics[slice.TopicID]))
		}
	}
}

// addFormerNames names the deleted topics of o. The bucket knows no other name of one that was deleted soon after its
// creation.
func (s *stream) addFormerNames(ctx context.Context, o *tail.Object) {
	var deleted []metadata.TopicID
	for _, t := range o.Topics {
		if metadata.IsHidden(t.Name) {
			deleted = append(deleted, t.ID)
		}
	}
	if len(deleted) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, locateTimeout)
	defer cancel()
	names, _ := s.Store.FormerNames(ctx, deleted) // records must not wait for Postgres
	for i, t := range o.Topics {
		o.Topics[i].FormerName = names[t.ID]
	}
}

func describe(t *metadata.Topic) tail.Topic {
	first := t.Partitions[0]
	return tail.Topic{ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions)), Configs: t.Configs,
		ReplicationFactor: int16(max(len(first.Replicas)-len(first.Removing), 1)), FirstEpochs: t.FirstEpochs}
}

func isSame(a, b tail.Topic) bool {
	return a.Name == b.Name && a.Partitions == b.Partitions && a.ReplicationFactor == b.ReplicationFactor &&
		maps.Equal(a.Configs, b.Configs) && slices.Equal(a.FirstEpochs, b.FirstEpochs)
}
