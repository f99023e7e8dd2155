package retention

import (
	"varve/replica"
)

// Reclaimable implements reserve.Reclaimer: it returns the size of the local copies in a log directory.
func (t *Trimmer) Reclaimable(dir string) (bytes int64) {
	for _, c := range t.localCopies(t.reclaimablePartitions(dir)) {
		bytes += c.bytes
	}
	return bytes
}

// Reclaim implements reserve.Reclaimer: it drops the oldest local copies.
func (t *Trimmer) Reclaim(dir string, bytes int64) int64 {
	partitions := t.reclaimablePartitions(dir)
	if len(partitions) == 0 {
		return 0
	}
	t.relieving.Lock()
	defer t.relieving.Unlock()
	freed := t.dropCopies(dir, partitions, bytes)
	t.measure(dir, partitions)
	return freed
}

// reclaimablePartitions returns those in dir, or none if that is stuck: it would hold up the other directories.
func (t *Trimmer) reclaimablePartitions(dir string) []*replica.Partition {
	if t.Config.Partitions == nil {
		return nil
	}
	partitions := t.byDir()[dir]
	if len(partitions) > 0 && partitions[0].Log().Dir().Stuck() {
		return nil
	}
	return partitions
}
