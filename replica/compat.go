package replica

import (
	"cmp"
	"context"
	"errors"

	"varve/commitlog"
	"varve/internal/replication/rebuilt"
	"varve/metadata"
)

// adaptISR serves programs that set no Config.ISR because their partitions have one replica. Such a partition may
// still have the bucket in its ISR, which its leader has to take out.
func (m *Manager) adaptISR() {
	if m.cfg.ISR == nil {
		m.cfg.ISR, _ = m.cfg.Store.(ISRStore)
	}
	if m.cfg.Epoch == nil {
		m.cfg.Epoch = func() metadata.BrokerEpoch {
			return cmp.Or(m.image.Load().Brokers[m.cfg.Self], &metadata.Broker{Epoch: -1}).Epoch
		}
	}
}

// adaptStore fills in the methods that another program's Store lacks.
func adaptStore(store Store) completeStore {
	if complete, ok := store.(completeStore); ok {
		return complete
	}

	older := olderStore{store}
	return struct {
		Store
		LackStore
		YieldStore
		RenewStore
		OriginStore
		recoveredStore
		takeoverStore
		lossStore
		rebuildStore
	}{
		store,
		ownOr[LackStore](store, older),
		ownOr[YieldStore](store, older),
		ownOr[RenewStore](store, older),
		ownOr[OriginStore](store, older),
		ownOr[recoveredStore](store, oneByOne{ownOr[GroupStore](store, older)}),
		ownOr[takeoverStore](store, older),
		ownOr[lossStore](store, older),
		ownOr[rebuildStore](store, older),
	}
}

// adaptRestorer is adaptStore for a Restorer. Nil stays nil.
func adaptRestorer(restorer Restorer) TieredRestorer {
	if complete, ok := restorer.(TieredRestorer); ok || restorer == nil {
		return complete
	}

	return struct {
		Restorer
		TxnRestorer
		tieredHistory
		removedUploader
	}{
		restorer,
		ownOr[TxnRestorer](restorer, olderRestorer{}),
		ownOr[tieredHistory](restorer, olderRestorer{}),
		ownOr[removedUploader](restorer, olderRestorer{}),
	}
}

// adaptRebuilder is adaptRestorer for a rebuilder.
func adaptRebuilder(restorer Restorer) rebuilder {
	if restorer == nil {
		return nil
	}
	return ownOr[rebuilder](restorer, segmentsOnly{restorer})
}

// segmentsOnly is a rebuilder that fills no log.
type segmentsOnly struct{ Restorer }

func (r segmentsOnly) Rebuild(ctx context.Context, tp metadata.TopicPartition, _ rebuilt.FillFunc) (end rebuilt.End,
	err error) {
	end.Offset, end.Epochs, end.Producers, err = r.Restored(ctx, tp)
	return end, err
}

// oneByOne is a recoveredStore with a transaction for each log.
type oneByOne struct{ GroupStore }

func (s oneByOne) SetAllRecovered(ctx context.Context, self metadata.BrokerID, logs []rebuilt.Log) ([]error, error) {
	refusals := make([]error, len(logs))
	for i, l := range logs {
		refusals[i] = s.SetRecoveredAt(ctx, l.TopicPartition, self, l.LeaderEpoch, l.End)
	}
	return refusals, nil
}

// ownOr returns implementation if that is a T, or else fallback.
func ownOr[T any](implementation any, fallback T) T {
	if own, ok := implementation.(T); ok {
		return own
	}
	return fallback
}

// olderStore has the fallbacks of adaptStore.
type olderStore struct{ Store }

// LogLacks records nothing. The replica then waits, for it must not lead.
func (olderStore) LogLacks(context.Context, metadata.TopicPartition, metadata.BrokerID, metadata.BrokerEpoch) error {
	return nil
}

func (olderStore) YieldPartition(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	return nil
}

// RenewLeaderEpoch must fail: without a new epoch, a follower would cut its log while it counts as in sync.
func (olderStore) RenewLeaderEpoch(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	return errors.New("the metadata store cannot begin a leader epoch")
}

func (olderStore) IsFirstEpoch(context.Context, metadata.TopicPartition, int32) (bool, error) {
	return false, nil
}

func (s olderStore) SetRecoveredAt(ctx context.Context, tp metadata.TopicPartition, self metadata.BrokerID,
	leaderEpoch int32, _ int64) error {
	return s.SetRecovered(ctx, tp, self, leaderEpoch)
}

// ReachesFinalOffset knows of none, so each rebuild counts as a loss.
func (olderStore) ReachesFinalOffset(context.Context, metadata.TopicPartition, metadata.BrokerID, int32,
	int64) (bool, error) {
	return false, nil
}

func (olderStore) TakeoverEpochs(context.Context) (map[metadata.TopicPartition]int32, error) {
	return map[metadata.TopicPartition]int32{}, nil
}

// RecordRebuildLoss leaves the loss to SetRecoveredAt, and open transactions to Config.EndOrphans.
func (olderStore) RecordRebuildLoss(context.Context, metadata.TopicPartition, metadata.BrokerID, int32, int64,
	[]metadata.CutTransaction) error {
	return nil
}

func (olderStore) RecordShortLog(context.Context, metadata.TopicPartition, metadata.BrokerID, int32, int64, int64,
	[]metadata.CutTransaction) error {
	return nil
}

// BeginRebuild is never needed, since such a store has no compacted offsets.
func (olderStore) BeginRebuild(context.Context, metadata.TopicPartition, metadata.BrokerID, int32) error {
	return errors.ErrUnsupported
}

// olderRestorer has the fallbacks of adaptRestorer.
type olderRestorer struct{}

func (olderRestorer) RestoredTxnEnds(context.Context, metadata.TopicPartition) ([]commitlog.TxnEnd, error) {
	return nil, nil
}

func (olderRestorer) HasSegmentsFrom(context.Context, metadata.TopicPartition, int64) (bool, error) {
	return false, nil
}

func (olderRestorer) ReplicaStart(_ context.Context, _ metadata.TopicPartition, from int64) (int64,
	[]commitlog.EpochEntry, []byte, error) {
	return from, nil, nil, nil
}

func (olderRestorer) AwaitsUpload(*Partition, int64) bool { return false }
