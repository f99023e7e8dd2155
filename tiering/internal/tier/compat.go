package tier

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/google/uuid"

	"varve/internal/bucket/compaction"
	"varve/internal/bucket/segmentpage"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// Unsupported names the features that are off, because an older Ledger lacks methods for which no default can stand
// in. In a broker it is zero.
type Unsupported struct{ Pages, Tails, Compaction bool }

// adapt makes a Store of an implementation of the released Ledger, or of nil. It keeps each group of methods that
// ledger has.
func adapt(ledger manifest.Ledger) (Store, Unsupported) {
	if store, ok := ledger.(Store); ok {
		return store, Unsupported{}
	}

	_, hasPages := ledger.(segmentpage.Store)
	_, hasReports := ledger.(tailReports)
	_, hasNames := ledger.(manifest.DeletedTopics)
	_, compacts := ledger.(compaction.Store)
	return adapted{
		ledger,
		or[manifest.DeletedTopics](ledger, absent{}),
		or[manifest.Digests](ledger, absent{}),
		or[manifest.SkipIndexes](ledger, absent{}),
		or[manifest.RestoreLedger](ledger, absent{}),
		or[segmentpage.Store](ledger, absent{}),
		or[tailReports](ledger, absent{}),
		or[mergeCursors](ledger, absent{}),
		or[mergeAdopter](ledger, absent{}),
		or[finalOffsets](ledger, absent{}),
		or[segmentEnds](ledger, absent{}),
		or[lossLedger](ledger, absent{}),
		or[shareOffsets](ledger, absent{}),
		or[uploadRequests](ledger, absent{}),
		or[liveFingerprints](ledger, absent{}),
		or[compactionStore](ledger, absent{}),
		or[compaction.InputStore](ledger, absent{}),
	}, Unsupported{Pages: !hasPages, Tails: !hasReports || !hasNames, Compaction: !compacts}
}

// AdaptImports is adapt for an implementation of the released Imports.
func AdaptImports(store manifest.Imports) manifest.ImportStore {
	return struct {
		manifest.Imports
		manifest.SkipIndexes
	}{store, or[manifest.SkipIndexes](store, absent{})}
}

type adapted struct {
	manifest.Ledger
	manifest.DeletedTopics
	manifest.Digests
	manifest.SkipIndexes
	manifest.RestoreLedger
	segmentpage.Store
	tailReports
	mergeCursors
	mergeAdopter
	finalOffsets
	segmentEnds
	lossLedger
	shareOffsets
	uploadRequests
	liveFingerprints
	compactionStore
	compaction.InputStore
}

// compactionStore has another name than segmentpage.Store, beside which it is embedded.
type compactionStore = compaction.Store

// or returns store if that is a T, and otherwise fallback.
func or[T any](store any, fallback T) T {
	if own, ok := store.(T); ok {
		return own
	}
	return fallback
}

// absent stands in for the methods that a store lacks. It keeps nothing, and holds nothing up.
type absent struct{}

func (absent) FormerNames(context.Context, []metadata.TopicID) (map[metadata.TopicID]string, error) {
	return nil, nil
}

func (absent) SetDigest(context.Context, uuid.UUID, []byte) error {
	return nil
}

func (absent) DigestOf(context.Context, uuid.UUID) ([]byte, error) {
	return nil, nil // repairs then need equal bytes
}

func (absent) LastWithoutDigest(context.Context, metadata.TopicPartition, int64) (*metadata.RemoteSegment, error) {
	return nil, nil
}

func (absent) SetIndexed(context.Context, uuid.UUID, int64, bool) error {
	return nil
}

func (absent) Unindexed(_ context.Context, _ metadata.TopicPartition, from int64,
	_ bool) ([]metadata.RemoteSegment, int64, error) {
	return nil, from, nil
}

func (absent) IsMissingSinceRestore(context.Context, uuid.UUID) (bool, error) {
	return false, nil
}

func (absent) IsLossAccepted(context.Context, metadata.TopicPartition, int64, int64) (bool, error) {
	return true, nil // no operator could accept it, so consumers would wait for ever
}

func (absent) SegmentPages(context.Context, metadata.TopicPartition) ([]segmentpage.Page, error) {
	return nil, errors.ErrUnsupported
}

func (absent) DropSegmentPage(context.Context, metadata.TopicPartition, segmentpage.Page) error {
	return errors.ErrUnsupported
}

func (absent) ReportTail(context.Context, metadata.BrokerID, metadata.TailReport) error {
	return errors.ErrUnsupported
}

func (absent) TailReports(context.Context) (map[metadata.BrokerID]metadata.TailReport, error) {
	return nil, errors.ErrUnsupported
}

func (absent) SegmentsAbove(context.Context, map[metadata.TopicPartition]int64) ([]metadata.RemoteSegment, error) {
	return nil, errors.ErrUnsupported
}

func (absent) MergeCursor(context.Context, metadata.TopicPartition) ([]byte, error) {
	return nil, nil // each scan begins at the first segment
}

func (absent) SaveMergeCursor(context.Context, metadata.TopicPartition, []byte) error {
	return nil
}

func (absent) IsBeingErased(context.Context, metadata.TopicID) (bool, error) {
	return false, nil
}

func (absent) AdoptMerged(context.Context, metadata.SegmentEdit) (bool, error) {
	return false, nil
}

func (absent) FinalOffsets(context.Context, metadata.BrokerID) (map[metadata.TopicPartition]int64, error) {
	return nil, nil
}

func (absent) RaiseFinalOffsets(context.Context, metadata.BrokerID, *metadata.Image,
	map[metadata.TopicPartition]int64) error {
	return nil
}

func (absent) SegmentEnds(context.Context,
	[]metadata.TopicPartition) (map[metadata.TopicPartition]rebuilt.SegmentEnd, error) {
	return nil, nil // each partition is looked up by itself
}

func (absent) Takeovers(context.Context, metadata.BrokerID) (map[metadata.TopicPartition]int32, error) {
	return nil, nil
}

func (absent) RaiseVersion(context.Context, int64) error {
	return errors.ErrUnsupported
}

func (absent) RecordGap(context.Context, metadata.TopicPartition, metadata.BrokerID, int32, int64, int64) error {
	return nil
}

func (absent) FirstUnfinished(context.Context, metadata.TopicPartition) (int64, error) {
	return math.MaxInt64, nil
}

func (absent) WantUploads(context.Context, metadata.TopicID, []int32) error {
	return nil
}

func (absent) LiveFingerprints(context.Context, []metadata.TopicPartition) (map[metadata.TopicPartition]int64, error) {
	return nil, nil
}

func (absent) CompactionState(context.Context, metadata.TopicPartition) (compaction.State, time.Time, error) {
	return compaction.State{}, time.Time{}, errors.ErrUnsupported
}

func (absent) SaveCompactionState(context.Context, metadata.TopicPartition, metadata.Fence, compaction.State) error {
	return errors.ErrUnsupported
}

func (absent) CompactionLeftovers(context.Context, metadata.TopicPartition, time.Time,
	time.Time) (compaction.Leftovers, error) {
	return compaction.Leftovers{}, errors.ErrUnsupported
}

func (absent) CommitCompaction(context.Context, metadata.SegmentEdit) error {
	return errors.ErrUnsupported
}

func (absent) HeldInputs(context.Context, metadata.TopicPartition, int64, int64) ([]metadata.RemoteSegment, error) {
	return nil, nil
}

func (absent) ReviveInputs(context.Context, metadata.SegmentEdit) error {
	return errors.ErrUnsupported
}
