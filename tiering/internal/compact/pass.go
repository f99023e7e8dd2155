package compact

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"varve/internal/bucket/compaction"
	"varve/internal/config"
	"varve/internal/inventory/tombstone"
	"varve/metadata"
	"varve/tiering/internal/manifest"
	"varve/tiering/internal/segment"
	"varve/tiering/internal/tier"
)

// A pass compacts the inputs, which are the first live segments of a partition.
type pass struct {
	*Compactor
	partition tier.Partition
	epoch     int32
	limits    limits
	inputs    []input
	horizon   compaction.Horizon
	began     time.Time // by Postgres' clock

	flags            *flags
	lastCheck, shown time.Time
	written, removed int64 // bytes, and records
}

// An outcome is what a finished pass knows.
type outcome struct {
	cleanTo       int64 // see scan.cleanTo
	hasTombstones bool
}

// end is how far the pass looks for later records.
func (p *pass) end() int64 { return p.inputs[len(p.inputs)-1].EndOffset }

func (p *pass) newStore(maxBytes int64) *blockStore {
	create := func(bytes int64) (File, error) { return p.OptionalScratch("compaction", p.partition, bytes) }
	return &blockStore{blockBytes: p.limits.blockEntries * entryBytes, maxBytes: maxBytes, create: create}
}

// run returns tier.ErrPostponed if the partition has changed under it, and errScratchFull if fewer inputs may
// succeed. What it has done by then stays, and the next pass scans again.
func (p *pass) run(ctx context.Context) (outcome, error) {
	store := p.newStore(math.MaxInt64)
	defer store.close()
	p.flags = newFlags(store, p.limits.memory/2)
	p.shown = time.Now()

	scan, err := p.findRemoved(ctx)
	if err != nil {
		return outcome{}, p.explain(ctx, err)
	}
	for _, group := range p.groupRules().groups(p.inputs) {
		if err := p.rewrite(ctx, group, scan.txns.listedElsewhere); err != nil {
			return outcome{}, p.explain(ctx, err)
		}
		p.showProgress("rewrite", group[len(group)-1].EndOffset)
	}
	return outcome{cleanTo: scan.cleanTo(), hasTombstones: scan.mayExpire}, nil
}

func (p *pass) groupRules() groupRules {
	r := groupRules{maxBytes: p.MaxJoinedBytes(p.partition), maxSpreadMs: -1, logStart: p.partition.Offsets().LogStart}
	if c := p.partition.Config(); c.CleanupDelete && c.RetentionMs >= 0 {
		r.maxSpreadMs = c.RetentionMs / tier.MergeShares
	}
	return r
}

// rewrite puts one segment in the place of group.
func (p *pass) rewrite(ctx context.Context, group []input, listedElsewhere map[int64]bool) error {
	// Retention goes on during a long pass.
	logStart := p.partition.Offsets().LogStart
	for len(group) > 0 && group[0].EndOffset <= logStart {
		group = group[1:]
	}
	if len(group) == 0 {
		return nil
	}

	f := &filter{flags: p.flags, horizon: p.horizon, stampMs: p.began.UnixMilli(), listedElsewhere: listedElsewhere,
		next: group[0].records.from, goneMarkers: map[int64]int64{}}
	rows := make([]metadata.RemoteSegment, len(group))
	var maxBytes, readBytes int64
	for i := range group {
		rows[i] = group[i].RemoteSegment
		maxBytes += group[i].maxBytesLeft()
		readBytes += group[i].LogBytes
		f.lastOffset = max(f.lastOffset, group[i].lastOffset)
	}

	file, err := p.ScratchFor("compaction", p.partition, maxBytes)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // it has no name any more

	rewrite := p.Rewrite(p.partition, p.limit)
	rewrite.Filter, rewrite.DropsAbort = f.apply, f.dropsAbort
	built, err := rewrite.Build(tier.ForReading(ctx, rows), rows, file)
	if err != nil {
		return err
	}
	p.metrics.read.Add(float64(readBytes))
	if isUnchanged(rows, &built.Segment) {
		return nil
	}

	if err := p.publish(ctx, rows, built); err != nil {
		return err
	}
	p.written += built.Segment.LogBytes
	p.removed += f.countRemoved
	p.metrics.written.Add(float64(built.Segment.LogBytes))
	p.metrics.removed.Add(float64(f.countRemoved))
	return nil
}

func isUnchanged(rows []metadata.RemoteSegment, result *metadata.RemoteSegment) bool {
	return len(rows) == 1 && !rows[0].IsOfCopy() && rows[0].LogBytes == result.LogBytes &&
		rows[0].LogCRC32C == result.LogCRC32C
}

// publish makes built live in the place of rows.
func (p *pass) publish(ctx context.Context, rows []metadata.RemoteSegment, built *segment.Built) error {
	ctx, cancel := p.UploadTime(ctx)
	defer cancel()

	// Who takes back a mistaken policy must not lose more.
	p.lastCheck = time.Time{}
	if err := p.checkWanted(ctx); err != nil {
		return err
	}

	c := p.partition.Config()
	built.Segment.CompactedTo = max(built.Segment.CompactedTo, p.end())
	edit := p.EditOf(p.partition, p.epoch, metadata.CauseCompaction, manifest.IDsOf(rows)...)
	edit.Hold = config.Milliseconds(min(c.DeleteRetentionMs, c.MaxCompactionLagMs))
	if err := p.Publisher.Publish(ctx, edit, built); err != nil {
		return err
	}

	// These objects are not this partition's to delete, so no horizon waits for them.
	for i := range rows {
		if rows[i].Shares == nil && p.Bucket.Source() == nil {
			continue
		}
		if err := p.PutTombstone(ctx, tombstone.Of(&rows[i])); err != nil {
			return err
		}
	}
	return nil
}

// checkInterval is how often a scan asks Postgres for erasures.
const checkInterval = time.Second

// checkWanted returns tier.ErrPostponed if the pass has to end.
func (p *pass) checkWanted(ctx context.Context) error {
	isLeader := p.partition.Leading() && p.partition.LeaderEpoch() == p.epoch
	if !isLeader || !p.isCompacted(p.partition) || !p.Runner.Allows(needs) {
		return tier.ErrPostponed
	}
	if time.Since(p.lastCheck) < checkInterval {
		return nil
	}
	p.lastCheck = time.Now()

	// An erasure waits for the pass, and has to search its results.
	erasing, err := p.Store.IsBeingErased(ctx, p.partition.Key().TopicID)
	if err == nil && erasing {
		return tier.ErrPostponed
	}
	return err
}

// explain returns tier.ErrPostponed if err is because an input was replaced or removed meanwhile. It has a damaged
// one repaired.
func (p *pass) explain(ctx context.Context, err error) error {
	if errors.Is(err, tier.ErrPostponed) || errors.Is(err, errScratchFull) || ctx.Err() != nil {
		return err
	}

	damaged, isOfInput := errors.AsType[*segment.InputError](err)
	live, failed := p.Catalog.Load(ctx, p.partition.Key())
	if failed != nil {
		return err
	}
	ids := manifest.SetOf(manifest.IDsOf(live))
	isGone := func(in input) bool { return !ids[in.ID] && !p.hasReplaced(live, &in) }
	if isOfInput && !ids[damaged.Row.ID] || !isOfInput && slices.ContainsFunc(p.inputs, isGone) {
		return tier.ErrPostponed
	}

	if row := p.NoteDamagedInput(ctx, err); row != nil {
		return fmt.Errorf("offsets %d to %d are damaged in the bucket: %w", row.BaseOffset, row.EndOffset-1, err)
	}
	return err
}

// hasReplaced reports whether one of live is the result that this pass has made of in.
func (p *pass) hasReplaced(live []metadata.RemoteSegment, in *input) bool {
	i := manifest.SegmentOf(live, in.BaseOffset)
	return i < len(live) && live[i].CompactedTo >= p.end() && live[i].ChangedAt.After(p.began)
}

func (p *pass) forReading(ctx context.Context, row *metadata.RemoteSegment) context.Context {
	return tier.ForReading(ctx, []metadata.RemoteSegment{*row})
}

// progressInterval is how often a long pass logs how far it is.
const progressInterval = time.Minute

func (p *pass) showProgress(step string, offset int64) {
	if time.Since(p.shown) < progressInterval {
		return
	}
	p.shown = time.Now()
	p.Log.Info("compacting in the bucket", "topic", p.partition.Topic(), "partition", p.partition.Key().Partition,
		"step", step, "offset", offset, "end_offset", p.end())
}
