package topic

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"varve/internal/cli/connect"
	"varve/internal/client/kafkaops"
)

// A watchedPart is the range that is being read of a partition, with its snapshot. From is behind the last offset of
// which the snapshot knows.
type watchedPart struct {
	kafkaops.PartitionRange
	snapshot *kafkaops.Snapshot
}

// readState prints parts, and then what the snapshots of compacted topics ask for.
func (r *Consumer) readState(ctx context.Context, parts []kafkaops.PartitionRange, options []kgo.Opt) error {
	parts = slices.DeleteFunc(parts, func(p kafkaops.PartitionRange) bool { return p.From == p.To })
	if len(parts) == 0 {
		return nil
	}
	client, err := r.Open(ctx, kgo.MetadataMinAge(refetchPause), kgo.RequestRetries(connect.RequestRetries))
	if err != nil {
		return err
	}
	defer client.Close()

	compacts := r.beginSnapshots(ctx, client, parts)
	if compacts { // else each marker would have to be read again, to tell it from a gap
		options = append(options, kgo.KeepControlRecords())
	}

	for len(parts) > 0 {
		if err := r.read(ctx, nil, parts, options); err != nil || r.Num > 0 && r.left == 0 {
			return err
		}
		if parts, err = r.extend(ctx); err != nil {
			return err
		}
		r.isCatchingUp = true
	}
	return nil
}

// beginSnapshots returns whether any of the topics is compacted.
func (r *Consumer) beginSnapshots(ctx context.Context, client *kgo.Client,
	parts []kafkaops.PartitionRange) (compacts bool) {
	describe := func(ctx context.Context, topics ...string) map[string]kafkaops.Compaction {
		ctx, cancel := context.WithTimeout(ctx, connect.RequestTimeout)
		defer cancel()
		return kafkaops.DescribeCompaction(ctx, client, topics...)
	}
	logs := map[string]*leaderLog{}
	for _, p := range parts {
		logs[p.Topic] = &leaderLog{client: client, committed: r.committed}
	}
	topics := describe(ctx, slices.Collect(maps.Keys(logs))...)

	r.watched = map[kafkaops.PartitionName]*watchedPart{}
	for _, p := range parts {
		info := p.Written().PartitionInfo
		snapshot := kafkaops.NewSnapshot(kafkaops.SnapshotConfig{Log: logs[p.Topic], Partition: info,
			Compaction: topics[p.Topic], MaxKeys: kafkaops.MaxSnapshotKeys / len(parts),
			Describe: func(ctx context.Context) kafkaops.Compaction { return describe(ctx, p.Topic)[p.Topic] }})
		r.watched[info.PartitionName] = &watchedPart{p, snapshot}
		compacts = compacts || snapshot.Compacts()
	}
	return compacts
}

// extend returns the ranges to read next, after all others are read.
func (r *Consumer) extend(ctx context.Context) (parts []kafkaops.PartitionRange, _ error) {
	for _, name := range slices.SortedFunc(maps.Keys(r.watched), kafkaops.PartitionName.Compare) {
		w := r.watched[name]
		w.snapshot.NoteJump(w.From, w.To)
		end, err := w.snapshot.Extend(ctx, w.To)
		if err != nil {
			return nil, kafkaops.FailedAt(name, err)
		}
		if end == w.To {
			delete(r.watched, name)
			continue
		}

		w.From, w.To, w.End = w.To, end, end
		parts = append(parts, w.PartitionRange)
	}
	return parts, nil
}

// storedKeys returns the keys of records before decoding replaces them, or nil if no partition is watched.
func (r *Consumer) storedKeys(records []*kgo.Record) [][]byte {
	if r.watched == nil {
		return nil
	}
	keys := make([][]byte, len(records))
	for i, record := range records {
		keys[i] = record.Key
	}
	return keys
}

// watch tells a snapshot of a record that the client has got.
func (r *Consumer) watch(record *kgo.Record, key []byte, isPrinted bool) {
	w := r.watched[partitionOf(record)]
	if w == nil || isOutside(record, &w.PartitionRange) {
		return
	}
	w.snapshot.NoteJump(w.From, record.Offset)
	w.From = record.Offset + 1
	if !record.Attrs.IsControl() {
		w.snapshot.NoteRecord(record.Offset, key, isPrinted && record.Value != nil)
	}
}

// watchSkip tells a snapshot that the index moves p to an offset.
func (r *Consumer) watchSkip(p *kafkaops.PartitionRange, to int64) {
	if w := r.watched[p.Written().PartitionName]; w != nil {
		w.snapshot.NoteJump(w.From, p.From)
		w.snapshot.NoteSkip()
		w.From = to
	}
}
