package commitlog

import (
	"maps"
	"slices"
	"time"
)

// Recovery makes snapshots and transaction indexes without the batches that it cannot read. If
// somebody puts such a file back from a copy, what was made of the later segments may be wrong
// about a transaction. Consumers would take its aborted records for committed ones.

// unindexIfMisled has recovery scan the segment at next, too, if the snapshot there has other open
// transactions than state. state is the result of a scan of s, which ends at next. The scan of that
// segment compares in the same way, and so on until both agree.
//
// It has to be called before s gets its indexes, so that a crash does not end the chain.
func (l *Log) unindexIfMisled(s *segment, state *producers, next int64) error {
	// The snapshot knows better than the batches if one is damaged, or compaction has removed some.
	if s.damage.Load() != nil || l.Thinned() > s.base || !l.hasSnapshot(next) || l.followsDamage(s) {
		return nil
	}

	// Without the snapshot before s, the scan has not known which transactions were open there.
	if s.base > 0 && !l.hasSnapshot(s.base) {
		return nil
	}

	// A snapshot that cannot be read is replaced, and there is nothing to compare.
	snapshot := segmentPath(l.path, next, snapshotSuffix)
	b, err := l.dir.fs.ReadFile(snapshot)
	if err != nil {
		return nil
	}
	old, err := decodeProducers(b, time.Now(), l.cfg.Load().ProducerIDExpiration)
	if err != nil || maps.Equal(old.openStarts(), state.openStarts()) {
		return nil
	}

	if err := l.dir.fs.Remove(segmentPath(l.path, next, indexSuffix)); err != nil {
		return storageError("recovering", err)
	}
	if err := l.dir.fs.SyncDir(l.path); err != nil {
		return storageError("syncing a directory", err)
	}

	// The scan of the next segment needs the right snapshot, also after a crash. Without any, it
	// would not compare, and the chain would end.
	if err := l.dir.fs.WriteFile(snapshot, state.encode(), true); err != nil {
		return storageError("writing a producer snapshot", err)
	}
	return nil
}

// followsDamage reports whether recovery has found damage in a segment before s.
func (l *Log) followsDamage(s *segment) bool {
	return slices.ContainsFunc(l.view.Load().segments, func(earlier *segment) bool {
		return earlier.base < s.base && earlier.damage.Load() != nil
	})
}

// openStarts returns where the open transactions begin, by producer id.
func (s *producers) openStarts() map[int64]int64 {
	starts := map[int64]int64{}
	for _, producer := range s.info() {
		if producer.TxnStartOffset >= 0 {
			starts[producer.ProducerID] = producer.TxnStartOffset
		}
	}
	return starts
}
