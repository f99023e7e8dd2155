package config

import (
	"math"
	"slices"
)

const (
	minSegmentBytes = 1 << 20 // since Kafka 4.0
	mib             = 1 << 20
)

// topicNumber defines a whole-number topic setting with bounds [low, high].
func topicNumber(name string, t Type, behind, value string, low, high int64, doc string) Def {
	return Def{Name: name, Type: t, Default: value, Doc: doc, Topic: true, TopicOf: behind, Dynamic: true,
		Check: numbers(name, t, low, high)}
}

func endless(d Def) Def {
	d.Endless = true
	return d
}

func topicFlag(name, behind, value, doc string) Def {
	d := Def{Name: name, Type: Boolean, Default: value, Doc: doc, Topic: true, TopicOf: behind, Dynamic: true}
	d.Check = d.checkType
	return d
}

func topicChoice(name string, t Type, behind, value, doc string, allowed ...string) Def {
	return Def{Name: name, Type: t, Default: value, Doc: doc, Topic: true, TopicOf: behind, Dynamic: true,
		Check: oneOf(name, t == List, allowed...)}
}

// topicThrottled defines a list of replicas whose copying is slowed down.
func topicThrottled(name, doc string) Def {
	return Def{Name: name, Type: List, Doc: doc, Topic: true, Dynamic: true, Check: throttledReplicas(name)}
}

// topicTable is every topic setting of Kafka 4.3, and Varve's own. Those without a text get it from
// placeholders.
func topicTable() []Def {
	return slices.Concat(recordTopicTable(), fileTopicTable(), cleanupTopicTable(), replicaTopicTable(),
		tierTopicTable(), schemaTopicTable(), icebergTopicTable(), shareTopicTable(), replicationTopicTable())
}

// recordTopicTable is what Kafka has for the records of a topic: their size, compression and time.
func recordTopicTable() []Def {
	const anyInt, anyLong = math.MaxInt32, math.MaxInt64
	return []Def{
		topicNumber("compression.gzip.level", Int, "compression.gzip.level", "-1", -1, 9, ""),
		topicNumber("compression.lz4.level", Int, "compression.lz4.level", "9", 1, 17, ""),
		topicChoice("compression.type", String, "compression.type", "producer",
			"Codec of what is written: producer keeps the client's.", "uncompressed", "zstd", "lz4", "snappy", "gzip",
			"producer"),
		topicNumber("compression.zstd.level", Int, "compression.zstd.level", "3", -131072, 22, ""),
		topicNumber("max.message.bytes", Int, "message.max.bytes", "1048588", 0, anyInt,
			"Largest record batch accepted, in bytes."),
		topicNumber("message.timestamp.after.max.ms", Long, "log.message.timestamp.after.max.ms", "3600000", 0, anyLong,
			"How far in the future a record's timestamp may lie, in ms."),
		topicNumber("message.timestamp.before.max.ms", Long, "log.message.timestamp.before.max.ms",
			"9223372036854775807", 0, anyLong, "How far in the past a record's timestamp may lie, in ms."),
		topicChoice("message.timestamp.type", String, "log.message.timestamp.type", "CreateTime",
			"Whose clock stamps the records: the producer's or the broker's.", "CreateTime", "LogAppendTime"),
	}
}

// fileTopicTable is what Kafka has for the segments and indexes on disk.
func fileTopicTable() []Def {
	const anyInt, anyLong = math.MaxInt32, math.MaxInt64
	return []Def{
		topicNumber("file.delete.delay.ms", Long, "log.segment.delete.delay.ms", "60000", 0, anyLong,
			"Delay before a deleted partition's files go, in ms."),
		topicNumber("flush.messages", Long, "log.flush.interval.messages", "9223372036854775807", 1, anyLong, ""),
		topicNumber("flush.ms", Long, "", "9223372036854775807", 0, anyLong, ""),
		topicNumber("index.interval.bytes", Int, "log.index.interval.bytes", "4096", 0, anyInt,
			"Bytes between two entries of the offset index."),
		topicFlag("preallocate", "log.preallocate", "false", ""),
		topicNumber("segment.bytes", Int, "log.segment.bytes", "1073741824", minSegmentBytes, anyInt,
			"Size at which a segment is sealed, in bytes."),
		topicNumber("segment.index.bytes", Int, "log.index.size.max.bytes", "10485760", 4, anyInt,
			"Size at which an index is full, in bytes."),
		topicNumber("segment.jitter.ms", Long, "log.roll.jitter.ms", "0", 0, anyLong,
			"Random part by which segment.ms is shortened, in ms."),
		topicNumber("segment.ms", Long, "log.roll.ms", "604800000", 1, anyLong,
			"Age at which a segment is sealed, in ms."),
		hidden(topicNumber("internal.segment.bytes", Int, "", "", math.MinInt32, anyInt,
			"Segments below segment.bytes' minimum, for tests.")),
		hidden(Def{Name: MirrorState, Type: String, Topic: true, Doc: "The state of a mirror topic."}),
		hidden(Def{Name: MirrorOrigin, Type: String, Topic: true, Doc: "The source of a mirror topic."}),
	}
}

// cleanupTopicTable is what Kafka has for retention and compaction.
func cleanupTopicTable() []Def {
	const anyLong = math.MaxInt64
	return []Def{
		topicChoice("cleanup.policy", List, "log.cleanup.policy", "delete",
			"What happens to old segments: delete drops them after the retention, compact keeps the last record of "+
				"each key.", "compact", "delete"),
		topicNumber("delete.retention.ms", Long, "log.cleaner.delete.retention.ms", "86400000", 0, anyLong,
			"How long tombstones stay in a compacted topic, in ms."),
		topicNumber("max.compaction.lag.ms", Long, "log.cleaner.max.compaction.lag.ms", "9223372036854775807", 1,
			anyLong, "Longest time that a record stays uncompacted, in ms."),
		{Name: "min.cleanable.dirty.ratio", Type: Double, Default: "0.5", TopicOf: "log.cleaner.min.cleanable.ratio",
			Topic: true, Dynamic: true, Doc: "Share of uncompacted bytes from which a log is compacted.",
			Check: ratio("min.cleanable.dirty.ratio")},
		topicNumber("min.compaction.lag.ms", Long, "log.cleaner.min.compaction.lag.ms", "0", 0, anyLong,
			"Shortest time that a record stays uncompacted, in ms."),
		endless(topicNumber("retention.bytes", Long, "log.retention.bytes", "-1", math.MinInt64, anyLong,
			"Bytes kept per partition over both tiers; -1: no limit.")),
		topicNumber("retention.ms", Long, "log.retention.ms", "604800000", -1, anyLong,
			"How long records are kept over both tiers, in ms; -1: for ever."),
	}
}

// replicaTopicTable is what Kafka has for the replicas of a topic.
func replicaTopicTable() []Def {
	const anyInt = math.MaxInt32
	return []Def{
		topicFlag(TopicBalance, "", "true",
			"false keeps the topic's replicas and preferred leaders where they are. Replicas of dead or draining "+
				"brokers and of failed disks still move."),
		topicThrottled("follower.replication.throttled.replicas",
			"Replicas that follower.replication.throttled.rate is for: partition:broker,... or * for all."),
		topicThrottled("leader.replication.throttled.replicas",
			"Replicas that leader.replication.throttled.rate is for: partition:broker,... or * for all."),
		topicNumber("min.insync.replicas", Int, "min.insync.replicas", "1", 1, anyInt,
			"Replicas that must be in sync for acks=all."),
		topicFlag("unclean.leader.election.enable", "unclean.leader.election.enable", "false",
			"Whether a replica that may lack records can become leader; after a lost disk it rebuilds from the "+
				"bucket."),
	}
}

// tierTopicTable is what Kafka and Varve have for the history in the bucket.
func tierTopicTable() []Def {
	const anyLong = math.MaxInt64
	return []Def{
		topicNumber("local.retention.bytes", Long, "log.local.retention.bytes", "-2", -2, anyLong,
			"Bytes kept on local disk of what is in the bucket already; -2: as retention.bytes."),
		topicNumber("local.retention.ms", Long, "log.local.retention.ms", "-2", -2, anyLong,
			"How long local copies of uploaded segments stay, in ms; -2: a day, or retention.ms if shorter."),
		topicFlag("remote.log.copy.disable", "", "false",
			"Upload nothing more. What is in the bucket stays readable, and retention goes on; what is not stays on "+
				"local disk."),
		topicFlag("remote.log.delete.on.disable", "", "false", ""),
		topicFlag("remote.storage.enable", "", "false",
			"Keep the topic's history in the bucket. The default is true if the brokers have a bucket. For "+
				"compacted topics, see varve.tier.compacted."),
		topicChoice("varve.tier.compression", String, "varve.tier.compression", "zstd",
			"zstd compresses segments in the bucket where that saves a tenth, from feature level 3 on; none does "+
				"not. Consumers get the same bytes. Existing objects stay as they are.", "zstd", "none"),
		topicFlag("varve.tier.key.filters", "varve.tier.key.filters", "false",
			"Give new segments in the bucket a filter of their keys, from feature level 4 on, so that searches by key "+
				"and erasures skip most of them. It takes about 2.2 bytes per distinct key of a segment."),
		topicChoice("varve.tier.reindex", String, "", "none",
			"Rewrite the segments in the bucket that lack a minimum timestamp or an enabled key filter, at the rate "+
				"of merges. warm leaves out cold storage classes; all may cost retrieval and early deletion fees.",
			"none", "warm", "all"),
		storageClassDef(),
		topicNumber("varve.upload.max.age.ms", Long, "varve.upload.max.age.ms", "3600000", 1, anyLong,
			"Age by the wall clock at which a quiet segment is sealed so that it reaches the bucket, in ms."),
	}
}
