package broker

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"time"

	"github.com/google/uuid"
	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"varve/backup"
	"varve/internal/admin"
	"varve/internal/admin/liveness"
	"varve/internal/base/cpu"
	"varve/internal/base/logging"
	"varve/internal/base/spill"
	"varve/internal/bucket/buckets"
	"varve/internal/bucket/cost"
	"varve/internal/store/postgres"
	"varve/membership"
	"varve/metadata"
	"varve/tiering"
	"varve/tiering/cache"
)

// newRestorableGauge registers the metric that measureRestorable sets.
func newRestorableGauge(reg prometheus.Registerer) *prometheus.GaugeVec {
	gauge := prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "varve_tier_restorable_bytes",
		Help: "Bytes that the bucket keeps for varve.undelete.ms, of deleted topics or of removed records. Only the " +
			"controller tells it; the others have 0."}, []string{"of"})
	reg.MustRegister(gauge)
	return gauge
}

func (b *broker) measureRestorable(ctx context.Context) error {
	topics, err := b.store.KeptTopics(ctx)
	if err != nil {
		return err
	}
	removed, err := b.store.RemovedTotals(ctx, b.current().Undelete)
	if err == nil {
		b.showRestorable(admin.RestorableBytes(topics, removed))
	}
	return err
}

func (b *broker) showRestorable(ofTopics, ofRecords int64) {
	b.restorable.WithLabelValues("topics").Set(float64(ofTopics))
	b.restorable.WithLabelValues("records").Set(float64(ofRecords))
}

func (b *broker) saveBucketRequests(ctx context.Context) error {
	return b.meter.Flush(time.Now(), func(c cost.Counts) error { return b.store.AddBucketRequests(ctx, c) })
}

func (b *broker) pendingRestoreTime() float64 {
	if pending := b.publisher.Image().PendingRestore; pending != nil {
		return float64(pending.At.Unix())
	}
	return 0
}

// CacheDir is the disk cache's directory in the first log directory: the one name that Kafka does
// not take for a partition's.
const CacheDir = "remote-log-index-cache"

// requireNoBucket returns an error if the cluster has a bucket. A broker without it would take its
// local logs for all there is. As a leader it would begin again where the history has gone on.
func requireNoBucket(ctx context.Context, store *postgres.Store, self metadata.BrokerID) error {
	may, err := store.DoWithoutBucket(ctx, self)
	if err == nil && !may {
		err = errors.New("varve.bucket.url is not set, but this cluster has a bucket: give this broker the same one")
	}
	return err
}

// wireTier opens the bucket, makes sure that it is this cluster's, and builds what uploads, retains
// and reads.
func (b *broker) wireTier(ctx context.Context, self metadata.BrokerID, node *membership.Node) (err error) {
	if err := b.openBucket(ctx); err != nil {
		return err
	}
	bucket := b.bucket

	var dirs []string
	for _, d := range b.dirs {
		dirs = append(dirs, d.Path())
	}

	// A cluster without a bucket has retention all the same.
	b.tier = tiering.New(tiering.Config{Self: self, ClusterID: b.cluster, Owner: b.owner, Bucket: bucket,
		Manifest: b.store, Ledger: b.store, Now: b.clock.Now, Meter: b.meter, CPUUsage: cpu.ReadUsage,
		Memory: &b.memory, Hub: &b.replication, Commits: b.commits, Disk: b.disks.Ledger(),
		TaskInterval: b.cfg.TierTaskInterval, RetentionInterval: b.cfg.RetentionCheckInterval,
		Incarnations: func(ctx context.Context) (func(uuid.UUID) (int, bool), error) {
			return backup.RankIncarnations(ctx, bucket)
		},
		MinFree: b.cfg.LogDirFreeMinBytes, DropKept: b.freeSpace, Dirs: dirs, DeleteGrace: b.cfg.TierDeleteGrace,
		StandbyLag: b.cfg.MetadataStandbyLag, Refused: b.publisher.Refused, Image: b.publisher.Image,
		CheckDatabase: b.checkBeforeDeletion,
		TailInterval:  func() time.Duration { return b.current().TailInterval },
		TailLimits: func() (bytes, objects int64) {
			path := b.current().BucketPath
			return path.TailMaxBytes, path.TailMaxObjects
		},
		TailMemory: b.memory.Shipping, IsController: node.IsController, BackedUp: b.backedUp,
		InBucket:  func(t *metadata.Topic) bool { return b.current().Topic(t.Configs).InBucket() },
		MergeRate: func() int64 { return b.current().TierMergeBytesPerSecond },
		CopyRate:  func() int64 { return b.current().TierCopyBytesPerSecond },
		Undelete:  func() time.Duration { return b.current().Undelete },
		Converted: b.store.Tables().ConvertedOffsets,
		Cleaner: func() (int64, float64) {
			cfg := b.current()
			return cfg.CleanerMemory(b.memory.CompactionBytes), cfg.CleanerBytesPerSecond
		},
		Logger: b.logOf(logging.Tiering), Registerer: b.reg,
		WithheldPercent: func() int64 { return b.current().UndeleteDiskMaxPercent }})
	if bucket == nil {
		return nil
	}
	b.restorable = newRestorableGauge(b.reg)
	b.reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "varve_restore_pending_timestamp_seconds",
		Help: "When the cluster was restored from the bucket, until `varve restore accept`; otherwise 0."},
		b.pendingRestoreTime))
	b.liveness = &liveness.Responder{Bucket: bucket, Self: self, IsOwner: b.tier.ConfirmOwnership}

	if b.cfg.BackupInterval > 0 {
		// After a restore, backups of the database of before would be taken for the newest.
		onDuty := func(ctx context.Context) bool {
			return node.IsController() && !b.publisher.Refused() && b.tier.ConfirmOwnership(ctx)
		}
		b.backups = backup.New(backup.Config{Bucket: bucket, Source: backupSource{b}, Scratch: b.disks.Scratch,
			Interval: b.cfg.BackupInterval, OnDuty: onDuty, ProveOwnership: b.checkBeforeBackup, Now: b.clock.Now,
			Logger: b.logOf(logging.Backup), Registerer: b.reg,
			Defaults: func() map[string]string { return b.current().TopicDefaults() }})
		b.driller = b.drills(bucket, onDuty)
	}

	// A cache of no bytes drops what an earlier one has left on the disk.
	b.cache, err = cache.Open(filepath.Join(b.cfg.LogDirs[0], CacheDir),
		cache.Options{Capacity: b.cacheBytes(), Logger: b.logOf(logging.Tiering)})
	if err != nil { // its directory may be one that has failed
		b.log.Warn("disk cache of the tier not opened", "error", err,
			"hint", "nothing to do: reads of old records come from the bucket")
	}
	b.disks.Ledger().AddReclaimer(cacheReclaimer{b.cfg.LogDirs[0], b.cache})
	b.reader = tiering.NewReader(b.tier, tiering.ReaderConfig{Bucket: bucket, MemoryBytes: b.memory.HistoryBytes,
		Disk: b.cache, FetchRate: tierFetchRate{b}, Logger: b.logOf(logging.Tiering), Registerer: b.reg})
	return nil
}

var errLostCommits = errors.New("the metadata database has lost commits, and the brokers have not accepted it yet")

// checkBackupOwner also notices a failover that comes while backups are being thinned out.
func (b *broker) checkBackupOwner(ctx context.Context) error {
	if b.publisher.Refused() {
		return errLostCommits
	}
	return b.tier.ProveOwnership(ctx)
}

// backedUp returns when this broker's last successful backup began. Without backups nothing waits.
func (b *broker) backedUp() time.Time {
	if b.backups == nil {
		return time.Now()
	}
	saved, _ := b.backups.Status()
	return saved
}

// tierFetchRate is the current remote.log.manager.fetch.max.bytes.per.second.
type tierFetchRate struct{ b *broker }

func (r tierFetchRate) BytesPerSecond() int64 { return r.b.current().TierFetchBytesPerSecond }

// drillRate is how many bytes per second a broker reads for a drill: as many as `varve tier verify`
// does unless told otherwise, so that clients hardly notice.
const drillRate = 50e6

// drills returns what tries a restore now and then while b is the controller (onDuty).
func (b *broker) drills(bucket tiering.Bucket, onDuty func(context.Context) bool) *backup.Driller {
	log := b.logOf(logging.Backup)
	limit := rate.NewLimiter(drillRate, 1<<20)
	return backup.NewDriller(backup.DrillerConfig{
		Drill: backup.Drill{Bucket: bucket, Live: b.store, Scratch: admin.ScratchBeside(b.cfg.MetadataURL, log),
			Paced: func(ctx context.Context, r io.Reader) io.Reader {
				return buckets.RateLimitedReader{Ctx: ctx, R: r, Limit: limit}
			},
			Spill: spill.OnDisk(b.disks.Scratch), Logger: log},
		Interval: b.cfg.BackupDrillInterval, OnDuty: onDuty, Now: b.clock.Now, Logger: log, Registerer: b.reg})
}

// eraser returns what does this broker's part of varve topic erase.
func (b *broker) eraser() *tiering.Eraser {
	return tiering.NewEraser(b.tier, tiering.EraserConfig{Store: b.store, Dirs: b.dirs,
		Rate:       func() int64 { return b.current().EraseBytesPerSecond },
		ClearCache: b.cache.ClearUnpinned, UnpinTopic: b.cache.UnpinTopic, AwaitCopies: b.deadLetters.AwaitCopies,
		Tables: b.tables.newErasure, TableWork: &b.tables.work, DecodedKeys: erasedKeys{b}})
}
