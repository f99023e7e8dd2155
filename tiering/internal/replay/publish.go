package replay

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/google/uuid"

	"varve/commitlog"
	"varve/internal/bucket/objstore"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
)

const (
	segmentBytes  = 64 << 20 // the indexes of all that are being published are in memory
	indexInterval = 4096     // the default of index.interval.bytes
)

// before returns the state where the pieces of p begin. Behind removed records, none is known.
func (p *partition) before() *manifest.EndState {
	if p.Resume != nil {
		return &manifest.EndState{Epochs: p.base.Epochs, Producers: p.Resume.Producers}
	}
	if len(p.extents) > 0 && p.extents[0].base > p.tieredEnd() {
		return &manifest.EndState{}
	}
	return &p.base
}

// publish makes segments of the extents of p.
func (p *partition) publish(ctx context.Context, scratch *spool, o Options) error {
	producers := p.before().Producers
	parts := splitExtents(p.extents)
	if p.hole != nil && len(p.Missing) > 0 && len(parts) > 1 { // a repeated restore could not check the rest
		parts = [][]extent{p.extents}
	}

	for _, some := range parts {
		b, err := p.build(scratch, some, producers)
		if err == nil {
			err = o.Publish(ctx, p.Target, b)
		}
		if err != nil {
			return fmt.Errorf("%s-%d: making a segment of the tail from offset %d on: %w", p.Topic, p.Partition,
				some[0].base, err)
		}
		p.Segments = append(p.Segments, b.Segment)
		producers = b.Producers
	}
	return nil
}

// splitExtents returns the extents of each segment.
func splitExtents(rest []extent) (segments [][]extent) {
	for len(rest) > 0 {
		n, size := 1, rest[0].bytes
		for ; n < len(rest) && size+rest[n].bytes <= segmentBytes && rest[n].end-rest[0].base < math.MaxInt32; n++ {
			size += rest[n].bytes
		}
		segments, rest = append(segments, rest[:n]), rest[n:]
	}
	return segments
}

// build returns the segment of extents. producers is the snapshot before them.
func (p *partition) build(scratch *spool, extents []extent, producers []byte) (*segment.Built, error) {
	log := scratch.join(extents)
	row := metadata.RemoteSegment{TopicPartition: p.TopicPartition, BaseOffset: extents[0].base,
		EndOffset: extents[len(extents)-1].end, LogBytes: log.Size(), LeaderEpoch: p.log.leaders[0].Epoch,
		Uploader: metadata.NoBroker}
	n := len(p.Live)
	if n > 0 { // a restore takes no segment of a compacted log that follows one of a later leader
		row.LeaderEpoch = max(row.LeaderEpoch, p.Live[n-1].LeaderEpoch)
	}
	if n == 0 && p.Compacted || n > 0 && p.Live[n-1].IsOfCopy() {
		row.Reason = metadata.CopyOfCompacted
	}

	x, err := commitlog.MakeIndexes(log, row.LogBytes, row.BaseOffset, producers, indexInterval)
	if err != nil {
		return nil, err
	}
	b, err := segment.Build(segment.Source{Log: log, Bundle: segment.Bundle{Topic: p.Topic, Segment: row,
		Index: x.Index, TimeIndex: x.TimeIndex, TxnIndex: x.TxnIndex, Producers: x.ProducerSnapshot}})
	if err != nil {
		return nil, err
	}
	b.LeaderEpochs = prependEpochs(p.before().Epochs, prependEpochs(p.log.history(), b.Sum.Epochs))

	open, err := segment.OpenTransactions(&row, &b.Bundle)
	for _, end := range p.ends {
		if slices.Contains(open, segment.Transaction{Producer: end.ProducerID, First: end.FirstOffset}) {
			b.TxnEnds = append(b.TxnEnds, end)
		}
	}
	return b, err
}

// Restoring returns the Options of a restore. It stores segments in the bucket of owner, and has adopt
// make them live in its database.
func Restoring(bucket objstore.Bucket, owner objstore.Owner, dir string,
	adopt func(context.Context, metadata.SegmentEdit) error) Options {
	publisher := manifest.NewPublisher(bucket, owner)
	replace := func(ctx context.Context, b *segment.Built, old uuid.UUID, logStart int64) error {
		edit := metadata.SegmentEdit{Partition: b.Segment.TopicPartition, Fence: metadata.Unfenced(),
			Cause: metadata.CauseRestore, KnownStart: logStart}
		if old != uuid.Nil {
			edit.Remove, edit.Reason = []uuid.UUID{old}, metadata.ReasonReplaced
		}
		if err := retry(ctx, func() error { return publisher.Stage(ctx, &edit, b) }); err != nil {
			return err
		}
		return adopt(ctx, edit)
	}
	publish := func(ctx context.Context, t *Target, b *segment.Built) error {
		return replace(ctx, b, uuid.Nil, max(t.LogStart, t.RaisedStart))
	}

	// A small segment takes five requests in a row, and a restore shares its process with no client.
	return Options{Dir: dir, Publish: publish, replace: replace, bucket: bucket, publishers: 3 * maxRequests}
}
