package tier

import (
	"context"
	"log/slog"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"

	"varve/internal/base/cpu"
	"varve/internal/base/memory"
	"varve/internal/base/reserve"
	"varve/internal/bucket/cost"
	"varve/internal/bucket/objstore"
	"varve/internal/replication/bucketpath"
	"varve/internal/replication/commits"
	"varve/internal/table"
	"varve/metadata"
	"varve/replica"
	"varve/tiering/internal/manifest"
)

// Config of a Manager.
type Config struct {
	Self       metadata.BrokerID
	ClusterID  uuid.UUID
	Bucket     objstore.Bucket // nil: no tier, only local retention
	Owner      objstore.Owner  // whose the bucket is to be; the zero value: nobody takes it over
	Manifest   manifest.Manifest
	Ledger     manifest.Ledger
	Partitions *replica.Manager
	// TaskInterval (remote.log.manager.task.interval.ms, 30 s) is how often sealed segments are
	// looked for, RetentionInterval (log.retention.check.interval.ms, 5 min) how often retention is
	// applied and the bucket is swept. Local trimming goes with the shorter of the two.
	TaskInterval, RetentionInterval time.Duration
	Uploads                         int           // partitions uploading at a time, default 4
	DeleteGrace                     time.Duration // before a doomed segment's objects go, default 2 min
	// IntentGrace is how old an unfinished upload is when its objects go, default 4 h. An upload
	// may take three quarters of that, and so may a repair.
	IntentGrace time.Duration
	// MergeRate (varve.tier.merge.max.bytes.per.second) is how many bytes per second are read from
	// the bucket and written there, together, to merge small segments. 0: none are merged. -1: 16 MiB
	// plus six times the rate of uploads. nil: 16 MiB.
	MergeRate func() int64
	// CopyRate (remote.log.manager.copy.max.bytes.per.second) limits the average rate of uploads.
	// nil: no limit.
	CopyRate func() int64
	// StandbyLag (varve.metadata.standby.lag.ms) is how much of the newest commits a standby of
	// Postgres may lack when it takes over. Local copies stay that long after Postgres has recorded
	// that the bucket has them: the standby may not know of these objects. Only a full disk does
	// not wait. 0: a standby lacks nothing.
	StandbyLag time.Duration
	// MinFree (varve.log.dir.free.min.bytes) is what is kept free on the volume of a log directory
	// by trimming uploaded segments before local retention would; negative: a tenth of the volume,
	// at most 10 GiB. Space reports a volume's size and what is free; nil: the volume's own.
	MinFree int64
	// Now is Postgres' time, by which the age of records and uploads is told, as far as it is
	// known. sure is false while that clock or this broker's may be wrong: nothing is deleted for
	// its age then. nil: this broker's clock is right.
	Now func() (now time.Time, sure bool)
	// Refused says that the metadata database is another one, or older, than it was. Nothing is
	// deleted then because of what it says, or said. nil: that never happens.
	Refused func() bool
	Space   func(path string) (total, usable int64)
	// CheckDatabase returns an error while the metadata database is, or may be, older than the bucket's newest backup.
	// No garbage is deleted from the bucket then. nil: that never happens.
	CheckDatabase func(context.Context) error
	// Image returns the metadata as this broker knows it. nil: all brokers are of this version.
	Image func() *metadata.Image
	// Incarnations returns backup.RankIncarnations of the bucket. It needs Image and Dirs. nil: partitions are
	// rebuilt without tail objects.
	Incarnations func(context.Context) (func(uuid.UUID) (rank int, ok bool), error)
	// DropKept removes the logs of deleted topics in a log directory, although the topics may still
	// be restored, and returns how many there were. nil: there are none.
	DropKept func(dir string) int
	// Undelete (varve.undelete.ms) is for how long removed records can be restored. While it is not
	// 0, those that the bucket lacks are still uploaded (upload/removed.go). nil: it is 0.
	Undelete func() time.Duration
	// WithheldPercent (varve.undelete.disk.max.percent) is how full a volume may be while it keeps
	// removed records of topics that upload nothing (retention/withheld.go). nil: 50.
	WithheldPercent func() int64
	// RescueTime is for how long uploads of removed records may hold up a segment that clients can
	// read, default 15 min. Then the leader gives up the rest of them.
	RescueTime time.Duration
	// TailInterval (varve.tail.interval.ms) is how often the newest records are shipped; 0: never.
	// nil: the cluster has no tail objects. Otherwise Image must be set.
	TailInterval func() time.Duration
	TailMemory   *memory.Pool // for tail objects; nil: no limit
	// TailLimits (varve.replication.tail.max.bytes and .objects) bound what only tail objects have of the topics that
	// replicate through the bucket. 0, or nil: no limit.
	TailLimits func() (bytes, objects int64)
	// IsController says whether this broker deletes the cluster's tail objects. nil: it does.
	IsController func() bool
	// BackedUp returns when the last successful backup of the metadata began, by this machine's
	// clock. nil: there are no backups to wait for.
	BackedUp func() time.Time
	// InBucket says whether a topic's segments are uploaded. nil: those of all are.
	InBucket func(*metadata.Topic) bool
	// Dirs are the log directories. One may be full of deleted topics, and have no partition.
	Dirs       []string
	Logger     *slog.Logger
	Registerer prometheus.Registerer

	// Memory has the broker's shares for uploads, key filters, erasures and replication through the bucket.
	// nil: no limits.
	Memory *memory.Budget
	// Disk has the broker's reservations of disk space. The tier adds its local copies to what they may drop.
	// nil: the tier has reservations of its own.
	Disk *reserve.Ledger
	// Hub connects the tier with the partitions that replicate through the bucket. nil: there are none.
	Hub *bucketpath.Hub
	// Cleaner returns the memory for the keys of a pass of compaction in bytes, and how many bytes per second passes
	// may read and write. nil: 128 MiB, and no limit.
	Cleaner func() (memory int64, bytesPerSecond float64)
	// Converted tells compaction what the tables of a topic still need. nil: there are none.
	Converted func(context.Context, metadata.TopicPartition) (table.Converted, error)
	// Commits has the commit records that tail objects are to carry. nil: there are none.
	Commits *commits.Queue
	// Meter gets the bytes that a Reader downloads and serves, for the cost report. nil: they are not reported.
	Meter *cost.Meter
	// CPUUsage tells uploads whether CPU is spare for the default level of compression. nil: it always is.
	CPUUsage func() cpu.Usage
}

const (
	// deleteGrace is how long a doomed segment's objects stay: longer than any fetch that may still
	// read them.
	deleteGrace = 2 * time.Minute
	// IntentGrace is how old an unfinished upload must be before its objects are taken for orphans:
	// long enough for 1 GiB at 100 KB/s.
	IntentGrace = 4 * time.Hour
	// GapInterval is how often led logs are searched for gaps. Consumers that reach one wait meanwhile.
	GapInterval = time.Second
)

const (
	// minFreeShare of a volume, at most minFreeBytes, is kept free when MinFree does not say.
	minFreeShare = 10
	minFreeBytes = 10 << 30
)

// MinFree is how many bytes of a volume of total bytes a broker keeps free. configured is
// varve.log.dir.free.min.bytes.
func MinFree(configured, total int64) int64 {
	if configured >= 0 {
		return configured
	}
	return min(total/minFreeShare, minFreeBytes)
}
