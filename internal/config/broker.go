package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"varve/internal/config/feature"
)

// Broker is a broker's effective configuration, parsed. It is immutable: WithDynamic makes a new
// one.
type Broker struct {
	// TierDeleteGrace is tiering.Config.DeleteGrace. It has no setting: only tests shorten it.
	TierDeleteGrace time.Duration

	level feature.Level // see AtLevel

	NodeID                         int32 // may be NoNodeID
	Listeners                      []Listener
	InterBroker                    *Listener     // the one of Listeners by which brokers reach each other
	OpenListeners                  bool          // varve.open.listeners.enable
	Console                        Console       // varve.console.*
	API                            API           // varve.api.*
	Registry                       Registry      // varve.registry.*
	HTTPListen                     string        // varve.http.listen
	HTTPSecurity                   string        // varve.http.security.protocol: PLAINTEXT, SASL_PLAINTEXT or SASL_SSL
	AuditLog                       string        // varve.audit.log: a path, stderr, or empty
	AuditTopic                     string        // varve.audit.topic
	TokenKey                       string        // delegation.token.secret.key, empty: no delegation tokens
	TokenMaxLifetime               time.Duration // delegation.token.max.lifetime.ms
	TokenExpiryTime                time.Duration // delegation.token.expiry.time.ms
	TokenExpiryCheck               time.Duration // delegation.token.expiry.check.interval.ms
	LogDirs                        []string
	MetadataURL                    string // varve.metadata.url, with where the password is (see WithPassword)
	MirrorSources                  string // varve.mirror.sources.dir
	BucketURL                      string // varve.bucket.url, empty: no tier
	BucketSourceURL                string // varve.bucket.source.url, empty: the cluster is no clone
	Rack                           string
	Durability                     string // varve.durability: fsync | async
	AutoCreateTopics               bool
	NumPartitions                  int32
	DefaultReplicationFactor       int32
	SocketRequestMaxBytes          int32
	QueuedMaxRequestBytes          int64
	FetchMaxBytes                  int32
	FetchSessionSlots              int32 // max.incremental.fetch.session.cache.slots
	MaxConnections                 int32
	MaxConnectionsPerIP            int32          // max.connections.per.ip
	ConnectionOverrides            map[string]int // max.connections.per.ip.overrides, by address or name
	MaxConnectionRate              int            // max.connection.creation.rate
	MaxDescribedPartitions         int32          // max.request.partition.size.limit
	FailedLoginDelay               time.Duration  // connection.failed.authentication.delay.ms
	ConnectionsMaxIdleMs           int64          // connections.max.idle.ms, negative: for ever
	ProducerIDExpirationMs         int64
	TransactionMaxTimeoutMs        int64
	TransactionalIDExpiration      time.Duration
	VerifyTransactions             bool // transaction.partition.verification.enable
	GroupMinSessionTimeoutMs       int64
	GroupMaxSessionTimeoutMs       int64
	GroupInitialRebalanceDelay     time.Duration
	GroupMaxSize                   int32
	GroupProtocols                 []string // group.coordinator.rebalance.protocols
	GroupConsumerAssignors         []string
	GroupConsumerMigration         string
	GroupConsumerSessionTimeout    GroupTimes // group.consumer.[min.|max.]session.timeout.ms
	GroupConsumerHeartbeatInterval GroupTimes // group.consumer.[min.|max.]heartbeat.interval.ms
	GroupConsumerMaxSize           int32
	OffsetMetadataMaxBytes         int32
	OffsetsRetention               time.Duration
	OffsetsRetentionCheck          time.Duration // offsets.retention.check.interval.ms
	OffsetsCommitTimeoutMs         int64
	BrokerSessionTimeout           time.Duration
	BrokerHeartbeatInterval        time.Duration
	RetentionCheckInterval         time.Duration // log.retention.check.interval.ms
	TierTaskInterval               time.Duration // remote.log.manager.task.interval.ms
	BackupInterval                 time.Duration // varve.backup.interval.ms, 0: no backups
	Undelete                       time.Duration // varve.undelete.ms, 0: deleted topics are gone at once
	TailInterval                   time.Duration // varve.tail.interval.ms, 0: no tail objects are shipped
	ShutdownTimeout                time.Duration // varve.shutdown.timeout.ms
	TakeoverAfter                  time.Duration // varve.takeover.after.ms
	BucketPath                     BucketPath
	UndeleteDiskMaxPercent         int64         // varve.undelete.disk.max.percent
	BackupDrillInterval            time.Duration // varve.backup.drill.interval.ms, 0: no drills
	TierCompacted                  bool          // varve.tier.compacted
	TierCacheBytes                 int64         // varve.tier.cache.bytes, on disk
	EraseBytesPerSecond            int64         // varve.erase.max.bytes.per.second
	TierCopyBytesPerSecond         int64         // remote.log.manager.copy.max.bytes.per.second
	TierFetchBytesPerSecond        int64         // remote.log.manager.fetch.max.bytes.per.second
	TierMergeBytesPerSecond        int64         // varve.tier.merge.max.bytes.per.second, 0: off, -1: automatic
	MetricsMaxSeries               int32         // varve.metrics.max.series
	MetricsMaxClients              int32         // varve.metrics.max.clients
	MetricsLagInterval             time.Duration // varve.metrics.lag.interval.ms
	TierCacheMemoryBytes           int64         // varve.tier.cache.memory.bytes; 0: by the memory budget
	MetadataStandbyLag             time.Duration // varve.metadata.standby.lag.ms
	LogDirMaxBytes                 int64         // varve.log.dir.max.bytes, negative: no cap
	LogDirFreeMinBytes             int64         // varve.log.dir.free.min.bytes, negative: by the size of the volume
	DeleteTopicEnable              bool
	// leader.imbalance.check.interval.seconds; 0: auto.leader.rebalance.enable is false
	ImbalanceCheckInterval       time.Duration
	ImbalancePercentage          int32         // leader.imbalance.per.broker.percentage
	ScrubInterval                time.Duration // varve.scrub.interval.ms
	ScrubBytesPerSecond          float64       // varve.scrub.max.bytes.per.second
	ReplicaLagTimeMax            time.Duration // replica.lag.time.max.ms
	ReplicaFetchWaitMax          time.Duration // replica.fetch.wait.max.ms
	ReplicaSocketTimeout         time.Duration // replica.socket.timeout.ms
	HighWatermarkCheckpoint      time.Duration // replica.high.watermark.checkpoint.interval.ms
	ReplicaFetchMaxBytes         int32         // replica.fetch.max.bytes
	ReplicaFetchResponseMaxBytes int32         // replica.fetch.response.max.bytes
	RackAwareReads               bool          // replica.selector.class is RackAwareReplicaSelector
	NumReplicaFetchers           int32         // num.replica.fetchers
	CleanerBackoff               time.Duration // log.cleaner.backoff.ms
	QuotaSamples                 QuotaSamples  // quota.window.num and quota.window.size.seconds
	ControllerQuotaSamples       QuotaSamples  // the same of controller.quota
	CleanerMapBytes              int64         // log.cleaner.dedupe.buffer.size
	CleanerBytesPerSecond        float64       // log.cleaner.io.max.bytes.per.second
	// leader.replication.throttled.rate, bytes per second for the replicas in Topic.LeaderThrottled
	LeaderThrottledRate int64
	// follower.replication.throttled.rate, for those in Topic.FollowerThrottled
	FollowerThrottledRate int64
	FetchLastTiered       bool // follower.fetch.last.tiered.offset.enable
	// replica.alter.log.dirs.io.max.bytes.per.second: of moves between log directories
	AlterLogDirsRate int64
	// varve.balance* and varve.replace.after.ms
	Balance Balance

	TableRateBytes int64  // varve.table.rate.bytes
	TableGlueURL   string // varve.table.glue.url; empty: tables are not published
	// group.share.max.share.sessions. ShareGroup returns the other settings of share groups.
	ShareMaxSessions int

	share  shareSettings
	values map[string]string // the settings that are not left to their defaults, dynamic ones included
	static map[string]string // those of file and environment alone
}

// NewBroker parses the settings given by file and environment. Unknown keys and bad values are
// errors that name the key. Only the first mistake is returned, see Examine.
func NewBroker(set map[string]string) (*Broker, error) {
	if unknown := UnknownNames(set); len(unknown) > 0 { // all at once: a server.properties of Kafka's has many
		advice := "docs/configuration.md has those that Varve knows"
		if len(unknown) == 1 {
			advice = cmp.Or(AboutUnknown(unknown[0]), advice)
		}
		return nil, fmt.Errorf("unknown settings: %s; %s", strings.Join(unknown, ", "), advice)
	}
	b, mistakes := Examine(set)
	if len(mistakes) > 0 {
		return nil, mistakes[0]
	}
	return b, nil
}

// parse fills the fields from the values, which are checked. It returns the values that contradict
// each other.
func (b *Broker) parse() (mistakes []error) {
	text := func(name string) string { v, _ := b.Value(name); return v }
	number := func(name string) int64 { n, _ := strconv.ParseInt(text(name), 10, 64); return n }

	b.ScrubBytesPerSecond = float64(number("varve.scrub.max.bytes.per.second"))
	b.CleanerBytesPerSecond, _ = parseDouble(text("log.cleaner.io.max.bytes.per.second"))

	mistakes = b.parseListeners()
	b.parseConnections()
	mistakes = append(mistakes, b.parseNodeID()...)
	b.OffsetsRetention = Milliseconds(number("offsets.retention.minutes") * time.Minute.Milliseconds())
	b.HTTPListen = text("varve.http.listen")
	b.LogDirs = splitList(text("log.dirs"))
	b.HTTPSecurity = text("varve.http.security.protocol")
	b.Console = consoleOf(text)
	b.API = apiOf(text, number)
	b.Registry = registryOf(text)
	b.Balance = balanceOf(text, number)
	b.TableRateBytes = number(tableRate)
	b.TableGlueURL = text(TableGlue)
	b.parseShare(text, number)
	b.OpenListeners = text("varve.open.listeners.enable") == "true"
	b.AuditLog = text("varve.audit.log")
	b.AuditTopic = text("varve.audit.topic")
	b.TokenKey = text("delegation.token.secret.key")
	b.MirrorSources = text(MirrorSources)
	b.BucketURL = text("varve.bucket.url")
	b.BucketSourceURL = text("varve.bucket.source.url")

	// A password file may change while the broker runs. So the URL gets only its name.
	var err error
	if b.MetadataURL, err = WithPassword(text); err != nil {
		mistakes = append(mistakes, err)
	}

	b.GroupProtocols = splitList(text("group.coordinator.rebalance.protocols"))
	b.GroupConsumerAssignors = splitList(text("group.consumer.assignors"))
	b.GroupConsumerMigration = text("group.consumer.migration.policy")

	b.RackAwareReads = text("replica.selector.class") == rackAwareSelector
	b.Rack = text("broker.rack")
	b.Durability = text("varve.durability")
	b.AutoCreateTopics = text("auto.create.topics.enable") == "true"
	b.DeleteTopicEnable = text("delete.topic.enable") == "true"
	b.FetchLastTiered = text("follower.fetch.last.tiered.offset.enable") == "true"
	b.TierCompacted = text("varve.tier.compacted") == "true"
	b.VerifyTransactions = text("transaction.partition.verification.enable") == "true"

	if text("auto.leader.rebalance.enable") == "true" {
		b.ImbalanceCheckInterval = time.Duration(number("leader.imbalance.check.interval.seconds")) * time.Second
	}

	b.QuotaSamples = quotaSamples("", number)
	b.ControllerQuotaSamples = quotaSamples("controller.", number)
	b.BucketPath = parseBucketPath(text, number)
	b.parseNumbers(number)
	if _, set := b.Value("varve.tier.cache.memory.bytes"); !set {
		b.TierCacheMemoryBytes = 0
	}
	if b.BucketSourceURL != "" && b.BucketURL == "" {
		mistakes = append(mistakes, errors.New("varve.bucket.source.url is set, but varve.bucket.url is not: a clone "+
			"needs a bucket or a prefix of its own"))
	}
	if b.BackupDrillInterval > 0 && (b.BackupInterval == 0 || b.BucketURL == "") {
		mistakes = append(mistakes, errors.New("varve.backup.drill.interval.ms is set, but there are no backups, so "+
			"no restore to try: they need varve.bucket.url, and a varve.backup.interval.ms that is not 0"))
	}

	// A consumer's session has to be longer than the time between two heartbeats.
	return append(mistakes, checkGroupTimes("group.", b.GroupConsumerHeartbeatInterval.Default,
		b.GroupConsumerSessionTimeout.Default, b)...)
}

// parseNumbers fills the fields that are plain numbers or times, each from what number returns for
// its setting.
func (b *Broker) parseNumbers(number func(name string) int64) {
	for name, field := range map[string]*int32{
		"num.partitions": &b.NumPartitions, "default.replication.factor": &b.DefaultReplicationFactor,
		"socket.request.max.bytes": &b.SocketRequestMaxBytes, "fetch.max.bytes": &b.FetchMaxBytes,
		"max.incremental.fetch.session.cache.slots": &b.FetchSessionSlots,
		"max.request.partition.size.limit":          &b.MaxDescribedPartitions,
		"replica.fetch.max.bytes":                   &b.ReplicaFetchMaxBytes,
		"replica.fetch.response.max.bytes":          &b.ReplicaFetchResponseMaxBytes,
		"leader.imbalance.per.broker.percentage":    &b.ImbalancePercentage,
		"num.replica.fetchers":                      &b.NumReplicaFetchers, "group.max.size": &b.GroupMaxSize,
		"group.consumer.max.size": &b.GroupConsumerMaxSize, "offset.metadata.max.bytes": &b.OffsetMetadataMaxBytes,
		"varve.metrics.max.series": &b.MetricsMaxSeries, "varve.metrics.max.clients": &b.MetricsMaxClients,
	} {
		*field = int32(number(name))
	}

	for name, field := range map[string]*int64{
		"connections.max.idle.ms":      &b.ConnectionsMaxIdleMs,
		"producer.id.expiration.ms":    &b.ProducerIDExpirationMs,
		"transaction.max.timeout.ms":   &b.TransactionMaxTimeoutMs,
		"group.min.session.timeout.ms": &b.GroupMinSessionTimeoutMs,
		"group.max.session.timeout.ms": &b.GroupMaxSessionTimeoutMs,
		"offsets.commit.timeout.ms":    &b.OffsetsCommitTimeoutMs,
		"varve.tier.cache.bytes":       &b.TierCacheBytes, "varve.tier.cache.memory.bytes": &b.TierCacheMemoryBytes,
		"varve.log.dir.max.bytes":      &b.LogDirMaxBytes,
		"varve.log.dir.free.min.bytes": &b.LogDirFreeMinBytes, "log.cleaner.dedupe.buffer.size": &b.CleanerMapBytes,
		"queued.max.request.bytes":            &b.QueuedMaxRequestBytes,
		"leader.replication.throttled.rate":   &b.LeaderThrottledRate,
		"follower.replication.throttled.rate": &b.FollowerThrottledRate,

		"replica.alter.log.dirs.io.max.bytes.per.second": &b.AlterLogDirsRate,
		"varve.erase.max.bytes.per.second":               &b.EraseBytesPerSecond,
		"varve.tier.merge.max.bytes.per.second":          &b.TierMergeBytesPerSecond,
		"remote.log.manager.copy.max.bytes.per.second":   &b.TierCopyBytesPerSecond,
		"remote.log.manager.fetch.max.bytes.per.second":  &b.TierFetchBytesPerSecond,
		"varve.undelete.disk.max.percent":                &b.UndeleteDiskMaxPercent,
	} {
		*field = number(name)
	}

	for name, field := range map[string]*time.Duration{
		"group.consumer.session.timeout.ms":        &b.GroupConsumerSessionTimeout.Default,
		"group.consumer.heartbeat.interval.ms":     &b.GroupConsumerHeartbeatInterval.Default,
		"group.consumer.min.session.timeout.ms":    &b.GroupConsumerSessionTimeout.Min,
		"group.consumer.min.heartbeat.interval.ms": &b.GroupConsumerHeartbeatInterval.Min,
		"group.consumer.max.session.timeout.ms":    &b.GroupConsumerSessionTimeout.Max,
		"group.consumer.max.heartbeat.interval.ms": &b.GroupConsumerHeartbeatInterval.Max,
		"group.initial.rebalance.delay.ms":         &b.GroupInitialRebalanceDelay,
		"transactional.id.expiration.ms":           &b.TransactionalIDExpiration,
		"broker.session.timeout.ms":                &b.BrokerSessionTimeout,
		"broker.heartbeat.interval.ms":             &b.BrokerHeartbeatInterval,
		"log.retention.check.interval.ms":          &b.RetentionCheckInterval,
		"remote.log.manager.task.interval.ms":      &b.TierTaskInterval, "log.cleaner.backoff.ms": &b.CleanerBackoff,
		"offsets.retention.check.interval.ms": &b.OffsetsRetentionCheck,
		"varve.metadata.standby.lag.ms":       &b.MetadataStandbyLag,
		"varve.backup.interval.ms":            &b.BackupInterval,
		"varve.metrics.lag.interval.ms":       &b.MetricsLagInterval,
		"varve.undelete.ms":                   &b.Undelete,
		"varve.tail.interval.ms":              &b.TailInterval,
		"varve.shutdown.timeout.ms":           &b.ShutdownTimeout,
		"varve.takeover.after.ms":             &b.TakeoverAfter,
		"varve.backup.drill.interval.ms":      &b.BackupDrillInterval,

		"connection.failed.authentication.delay.ms": &b.FailedLoginDelay,
		"delegation.token.max.lifetime.ms":          &b.TokenMaxLifetime,
		"delegation.token.expiry.time.ms":           &b.TokenExpiryTime,
		"delegation.token.expiry.check.interval.ms": &b.TokenExpiryCheck,

		"varve.scrub.interval.ms": &b.ScrubInterval, "replica.lag.time.max.ms": &b.ReplicaLagTimeMax,
		"replica.fetch.wait.max.ms":                     &b.ReplicaFetchWaitMax,
		"replica.socket.timeout.ms":                     &b.ReplicaSocketTimeout,
		"replica.high.watermark.checkpoint.interval.ms": &b.HighWatermarkCheckpoint,
	} {
		*field = Milliseconds(number(name))
	}
}

// Value returns the effective value of a broker setting and whether it was set (not the default).
func (b *Broker) Value(name string) (value string, set bool) {
	if v, ok := b.share.adjusted[name]; ok {
		return v, true
	}
	if v, ok := b.values[name]; ok {
		return v, true
	}
	d := brokers.byName[name]
	return d.Default, false
}

// Static returns what file and environment say of a broker setting, also when a dynamic one has
// taken its place.
func (b *Broker) Static(name string) (value string, set bool) {
	value, set = b.static[name]
	return value, set
}

// WithDynamic returns a copy with dynamic broker configurations applied: first the cluster's
// default, then the broker's own, which wins. It leaves out settings that are not dynamic, and
// values that are not acceptable. A newer release may have stored these.
func (b *Broker) WithDynamic(clusterDefault, own map[string]string) *Broker {
	next := *b
	next.values = maps.Clone(b.values)
	if next.values == nil {
		next.values = map[string]string{}
	}

	for _, layer := range []map[string]string{clusterDefault, own} {
		for name, v := range layer {
			d, ok := BrokerDef(name)
			if ok && d.Dynamic && (d.Check == nil || d.Check(v) == nil) {
				next.values[name] = v
			}
		}
	}

	// Values that are acceptable alone may contradict each other. Then none counts.
	if mistakes := next.parse(); len(mistakes) > 0 {
		return b
	}
	return &next
}

// AtLevel returns the configuration of a broker in a cluster at that feature level, which decides whether compacted
// topics are tiered. Without it they are not.
func (b *Broker) AtLevel(level feature.Level) *Broker {
	next := *b
	next.level = level
	return &next
}

// CleanerMemory returns the bytes for the keys of one pass of compaction. share is that of the memory budget; 0: none.
func (b *Broker) CleanerMemory(share int64) int64 {
	if _, set := b.Value("log.cleaner.dedupe.buffer.size"); set || share == 0 {
		return b.CleanerMapBytes
	}
	return min(b.CleanerMapBytes, share)
}
