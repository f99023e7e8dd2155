package tiering

import "varve/metadata"

// Uploading reports whether an upload pass is still at work on tp.
func (m *Manager) Uploading(tp metadata.TopicPartition) bool { return !m.uploads.idle(tp) }

// RepairWasTried reports whether the repair of the segment at base has been tried.
func (m *Manager) RepairWasTried(tp metadata.TopicPartition, base int64) bool {
	return m.unrepaired.has(tp, base)
}

// MarkMayLackOpen has b say that its producer snapshot may lack an open transaction.
func (b *Bundle) MarkMayLackOpen() { b.mayLackOpen = true }

// IsOpenBelow reports whether a producer snapshot has an open transaction that began below offset.
func IsOpenBelow(snapshot []byte, offset int64) bool { return isOpenBelow(snapshot, offset) }

// KnowsCoverage reports whether trimming goes by live segments that end at offset end.
func (m *Manager) KnowsCoverage(tp metadata.TopicPartition, end int64) bool {
	return m.coverages.get(tp).to == end
}
