package tier

import (
	"maps"
	"sync"

	"github.com/google/uuid"

	"varve/internal/bucket/cost"
	"varve/metadata"
	"varve/tiering/internal/manifest"
)

// Activity counts what this broker has done with the bucket since it started.
type Activity struct {
	Copies, FailedCopies, CopyBytes int64 // segments, passes over a partition, and bytes of records
	Reads, FailedReads, ReadBytes   int64
	Deletions, FailedDeletions      int64 // segments
}

func (a Activity) plus(b Activity) Activity {
	a.Copies += b.Copies
	a.FailedCopies += b.FailedCopies
	a.CopyBytes += b.CopyBytes
	a.Reads += b.Reads
	a.FailedReads += b.FailedReads
	a.ReadBytes += b.ReadBytes
	a.Deletions += b.Deletions
	a.FailedDeletions += b.FailedDeletions
	return a
}

// activities are those of each topic, and of all together. The zero value has none. They are safe
// for concurrent use.
type activities struct {
	mu struct {
		sync.Mutex
		byTopic map[metadata.TopicID]Activity
		total   Activity // has deleted topics, too
	}
}

func (a *activities) Add(tp metadata.TopicPartition, more Activity) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.byTopic == nil {
		a.mu.byTopic = map[metadata.TopicID]Activity{}
	}
	a.mu.byTopic[tp.TopicID] = a.mu.byTopic[tp.TopicID].plus(more)
	a.mu.total = a.mu.total.plus(more)
}

// AddDeletions counts the segments that a sweep has tried to delete. Those in gone are deleted.
func (a *activities) AddDeletions(tried []metadata.RemoteSegment, gone []uuid.UUID) {
	deleted := manifest.SetOf(gone)
	for _, s := range tried {
		if deleted[s.ID] {
			a.Add(s.TopicPartition, Activity{Deletions: 1})
		} else {
			a.Add(s.TopicPartition, Activity{FailedDeletions: 1})
		}
	}
}

// ForgetDeleted drops the counts of the topics that have no name any more.
func (a *activities) ForgetDeleted(nameOf func(metadata.TopicID) string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.mu.byTopic, func(id metadata.TopicID, _ Activity) bool { return nameOf(id) == "" })
}

// Snapshot returns a copy of the counts.
func (a *activities) Snapshot() (byTopic map[metadata.TopicID]Activity, total Activity) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return maps.Clone(a.mu.byTopic), a.mu.total
}

// CountRead counts a read of so many bytes from the segments of tp.
func (s *State) CountRead(tp metadata.TopicPartition, bytes int) {
	s.Metrics.Activities.Add(tp, Activity{Reads: 1, ReadBytes: int64(bytes)})
	s.meterBytes(cost.ServedAccount(tp.TopicID.String()), bytes)
}

// CountDownload counts a chunk of tp that was read from the bucket for a consumer or a search.
func (s *State) CountDownload(tp metadata.TopicPartition, uncompressedBytes int) {
	s.meterBytes(cost.DownloadedAccount(tp.TopicID.String()), uncompressedBytes)
}

func (s *State) meterBytes(account string, bytes int) {
	if s.Config.Meter != nil && bytes > 0 {
		s.Config.Meter.Add(account, cost.Requests{ReadBytes: int64(bytes)})
	}
}

// CountFailedRead counts a read of tp that the bucket or the manifest has failed.
func (s *State) CountFailedRead(tp metadata.TopicPartition) {
	s.Metrics.Activities.Add(tp, Activity{FailedReads: 1})
}
