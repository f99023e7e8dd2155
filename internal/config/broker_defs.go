package config

import (
	"errors"
	"math"
	"path/filepath"
	"slices"
	"strings"
)

func brokerNumber(name string, t Type, value string, dynamic bool, low, high int64, doc string) Def {
	return Def{Name: name, Type: t, Default: value, Doc: doc, Broker: true, Dynamic: dynamic,
		Check: numbers(name, t, low, high)}
}

func brokerText(name, value, doc string) Def {
	return Def{Name: name, Type: String, Default: value, Doc: doc, Broker: true}
}

// brokerSecret defines a setting that may contain a password, as URLs do. Clients are told neither
// its value nor where it was set.
func brokerSecret(name, doc string) Def {
	return Def{Name: name, Type: Password, Doc: doc, Broker: true}
}

// hidden returns d as a setting that clients are not told of at all.
func hidden(d Def) Def {
	d.Hidden = true
	return d
}

func brokerFlag(name, value string, dynamic bool, doc string) Def {
	d := Def{Name: name, Type: Boolean, Default: value, Doc: doc, Broker: true, Dynamic: dynamic}
	d.Check = d.checkType
	return d
}

// brokerTable is the broker settings that Varve honours, those that stand behind topic settings,
// and those that tools look for.
func brokerTable() []Def {
	return slices.Concat(ownBrokerTable(), tierTable(), behindTopics(), unitTable(), kafkaBrokerTable(), groupTable(),
		producerTable(), replicationTable(), quotaTable(), securityTable(), consoleTable(), apiTable(),
		registryTable(), metricsTable(), connectionTable(), balanceTable(), shareTable(), icebergTable(),
		replicationBrokerTable())
}

// behindTopics makes the broker settings that are defaults of topic settings: bounds and text are
// the topic setting's.
func behindTopics() []Def {
	var out []Def
	for _, t := range topicTable() {
		if t.TopicOf == "" || t.TopicOf == "varve.upload.max.age.ms" {
			continue
		}

		d := t
		d.Name = t.TopicOf
		d.Topic = false
		d.TopicOf = ""
		d.Broker = true

		if len(Units(d.Name)) > 0 {
			// Kafka has the default in log.retention.hours and the like. With one here, that would
			// never count.
			d.Default = ""
		}

		d.Doc = "Default of the topic setting " + t.Name + ": " + t.Doc
		d = underItsName(d)
		if d.Name == "log.retention.ms" {
			d = endless(neverZero(d))
		}
		out = append(out, d)
	}
	return out
}

// underItsName returns d with a check whose errors name d. Before, they name another setting,
// because d was copied from it.
func underItsName(d Def) Def {
	check := d.Check
	d.Check = func(value string) error {
		err := check(value)
		var invalid *InvalidValueError
		if errors.As(err, &invalid) {
			return &InvalidValueError{d.Name, invalid.Value, invalid.Reason}
		}
		return err
	}
	return d
}

// rackAwareSelector is Kafka's class of this name.
const rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// ownBrokerTable is what Varve has beyond Kafka.
func ownBrokerTable() []Def {
	const anyLong = math.MaxInt64
	durability := Def{Name: "varve.durability", Type: String, Default: "fsync", Broker: true,
		Doc:   "fsync: what is acknowledged is on disk; async: in the page cache, as Kafka does.",
		Check: oneOf("varve.durability", false, "fsync", "async")}

	// An empty address would mean any free port, on every address of the machine.
	web := brokerText("varve.http.listen", "127.0.0.1:9644",
		"Address of the console, the admin API, metrics and health checks.")
	web.Check = func(value string) error {
		if value == "" {
			return &InvalidValueError{web.Name, value, "Value must be an address such as 127.0.0.1:9644"}
		}
		return nil
	}

	auditLog := brokerText("varve.audit.log", "",
		"File that says who was refused what, and who changed what, with one JSON object a line. stderr: standard "+
			"error. Empty: none.")
	auditLog.Check = func(value string) error {
		if value != "" && value != "stderr" && !filepath.IsAbs(value) {
			return &InvalidValueError{auditLog.Name, value, "Value must be an absolute path, or stderr"}
		}
		return nil
	}

	return []Def{
		brokerSecret("varve.metadata.url", "Postgres that holds the metadata: "+
			"postgres://user:password@host:port/database."),
		hidden(brokerText("varve.metadata.password.file", "",
			"File with the password for varve.metadata.url. It is read for each connection, so the password may "+
				"change.")),
		hidden(brokerSecret("varve.metadata.password.command",
			"Command for sh that prints the password for varve.metadata.url, such as a cloud's token. It may take "+
				"10 s. Its result serves for a minute, or until a login fails.")),
		hidden(brokerText(passwordRDS, "",
			"Log in to Amazon RDS or Aurora with an IAM token, which Varve signs with the default AWS credentials. "+
				"The database's region, or auto: that in the host's name, or else that of the AWS configuration.")),
		brokerNumber("varve.metadata.standby.lag.ms", Long, "60000", false, 0, anyLong,
			"How far behind a standby of Postgres may be when it takes over, in ms. Local copies of segments stay "+
				"that long after their upload. 0: there is no standby."),
		brokerText(MirrorSources, "", "Directory with a client file, NAME.properties, for the source of each mirror."),
		brokerSecret("varve.bucket.url",
			"Bucket of the tier: s3://, minio://, gs://, azblob:// or file://; empty: no tier."),
		brokerSecret("varve.bucket.source.url", "Only of a clone (`varve restore --clone`): the bucket of the cluster "+
			"that it was cloned from, which it only reads."),
		web,
		choice("varve.http.security.protocol", "PLAINTEXT",
			"Who sees metrics and profiles at varve.http.listen. PLAINTEXT: everybody. SASL_SSL: users who may "+
				"describe the cluster, with name and password by HTTP Basic. The certificate is that of the listener "+
				"by which brokers reach each other. SASL_PLAINTEXT: the same, but not encrypted.",
			"PLAINTEXT", "SASL_PLAINTEXT", "SASL_SSL"),
		brokerFlag("varve.open.listeners.enable", "false", false,
			"Whether a listener that other machines reach may let everybody in. If not, a broker refuses to start "+
				"with such a listener when any listener encrypts or has logins, or when there is an authorizer. "+
				"Otherwise it only warns."),
		auditLog,
		brokerText("varve.audit.topic", "",
			"Topic that gets the lines of the audit log of all brokers. It is made with the cluster's defaults. "+
				"Empty: none."),
		durability,
		brokerNumber("varve.upload.max.age.ms", Long, "3600000", true, 1, anyLong,
			"Default of the topic setting of the same name."),
		brokerNumber("varve.backup.interval.ms", Long, "60000", false, 0, anyLong,
			"How often the controller writes the state of the metadata database into the bucket, in ms. 0: never."),
		brokerNumber("varve.undelete.ms", Long, "86400000", true, 0, anyLong,
			"For how long a deleted topic can be restored, in ms: `varve topic restore`. Its records stay on the "+
				"disks and in the bucket until then, unless a disk is nearly full. What retention and DeleteRecords "+
				"remove from a topic stays in the bucket for as long, and can be restored, too; what the bucket "+
				"lacks of it is still uploaded, or stays on the disks if the topic uploads nothing. 0: all is gone "+
				"at once."),
		brokerNumber("varve.undelete.disk.max.percent", Long, "50", true, 0, 100,
			"How full the volume of a log directory may be, in percent, while it keeps the removed records of topics "+
				"that upload nothing for varve.undelete.ms. Beyond it they go, the oldest first. 0: none are kept."),
		brokerNumber("varve.backup.drill.interval.ms", Long, "0", false, 0, anyLong,
			"How often the controller tries a restore, as `varve restore --drill` does, in ms; 604800000 is a week. "+
				"It reads from the bucket, and the role in varve.metadata.url needs the right CREATE on the database. "+
				"0: never."),
		brokerNumber("varve.log.dir.free.min.bytes", Long, "-1", false, -1, anyLong,
			"Bytes kept free on the volume of each log directory: when there are fewer, segments that are live in the "+
				"bucket leave the disk before local retention says so, the oldest first. -1: a tenth of the volume, "+
				"at most 10 GiB."),
		logDirMaxBytes(),
		brokerNumber("varve.scrub.interval.ms", Long, "86400000", true, 1, anyLong,
			"How often each local segment is read to find bytes that the disk did not keep, in ms."),
		brokerNumber("varve.scrub.max.bytes.per.second", Long, "16777216", true, 1, anyLong,
			"Most bytes per second that a broker reads because of varve.scrub.interval.ms, and as many to repair "+
				"segments from other replicas."),
	}
}

// tierTable is what Varve has beyond Kafka for the tier.
func tierTable() []Def {
	const anyLong = math.MaxInt64
	return []Def{
		brokerNumber("varve.tier.cache.bytes", Long, "1073741824", false, 0, anyLong,
			"Disk cache of chunks that were read from the bucket more than once, or had to leave memory unread, "+
				"in bytes; it lies in the first of log.dirs, and takes at most a tenth of one below 10 GiB. 0: none."),
		brokerNumber("remote.log.manager.copy.max.bytes.per.second", Long, "9223372036854775807", true, 1, anyLong,
			"Most bytes per second that a broker uploads, on average. As in Kafka, it waits between segments."),
		brokerNumber("remote.log.manager.fetch.max.bytes.per.second", Long, "9223372036854775807", true, 1, anyLong,
			"Most bytes per second that a broker reads from the bucket for consumers, on average. What its caches "+
				"have does not count."),
		brokerNumber("varve.tail.interval.ms", Long, "5000", true, 0, anyLong,
			"How often a broker ships the new records of all tiered partitions that it leads to the bucket, as one "+
				"object. About that much is lost with all disks. It needs feature level 3. 0: only segments are "+
				"uploaded, except for what a stopping broker cannot put into one."),
		brokerNumber("varve.shutdown.timeout.ms", Long, "50000", false, 1000, anyLong,
			"How long a stop may take in all. Keep it below the orchestrator's grace period. A broker that has not "+
				"handed its partitions to others or to the bucket by then exits with status 3."),
		brokerNumber("varve.takeover.after.ms", Long, "10000", true, 0, anyLong,
			"How long a partition waits for a cleanly stopped broker to return with its disk. Then other brokers "+
				"take it over from the bucket. After a crash, a partition that the bucket has whole does not wait. "+
				"Nor does one of a topic with varve.replication.path=bucket and varve.replication.fallback=none, "+
				"while another broker stays. It needs feature level 4."),
		brokerNumber("varve.tier.merge.max.bytes.per.second", Long, "16777216", true, -1, anyLong,
			"Most bytes per second that a broker reads and writes, together, to merge small segments in the bucket. "+
				"-1: 16 MiB plus six times the rate of its uploads. 0: none are merged."),
		pricesDef(),
		brokerNumber("varve.erase.max.bytes.per.second", Long, "268435456", true, 1<<20, anyLong,
			"Most bytes of segments per second that a broker reads from the bucket for all erasures. It reads a "+
				"quarter of that while uploads or consumers of history wait."),
		brokerFlag("varve.tier.compacted", "true", true,
			"Tier compacted topics, and compact them in the bucket. Below feature level 5 the disks keep all of such "+
				"a topic, and the bucket has a copy. false: they are only on the disks."),
		brokerNumber("varve.tier.cache.memory.bytes", Long, "67108864", false, 0, anyLong,
			"Memory for chunks read from the bucket, in bytes. Unless it is set, they may take a quarter of the "+
				"memory budget up to 4 GiB, and an eighth of the rest."),
	}
}

func kafkaBrokerTable() []Def {
	const anyInt, anyLong = math.MaxInt32, math.MaxInt64
	return []Def{
		brokerNumber("node.id", Int, "", false, 0, anyInt, "This broker's id, unique in the cluster. Not set: the "+
			"one in its log directories, or a new one from 1001 on if they are empty."),
		brokerNumber("broker.id", Int, "-1", false, -1, anyInt, "The older name of node.id. -1: not set."),
		brokerText("listeners", "PLAINTEXT://127.0.0.1:9092",
			"Where clients connect: NAME://host:port, comma-separated."),
		brokerText("advertised.listeners", "",
			"Addresses that clients are told to connect to. Empty: those of listeners. Without a host: this machine's "+
				"name."),
		{Name: "log.dirs", Type: List, Default: "", Broker: true, Doc: "Directories of the logs, comma-separated."},
		{Name: CordonedLogDirs, Type: List, Broker: true, Dynamic: true,
			Doc: "Entries of log.dirs that take no new replicas, or * for all. Dynamic for single brokers only."},
		brokerText("broker.rack", "", "Rack of this broker."),
		brokerText("inter.broker.protocol.version", "4.3-IV0", ""),
		brokerFlag("auto.create.topics.enable", "true", false, "Create a topic when a client asks for its metadata."),
		brokerFlag("delete.topic.enable", "true", false, "Whether topics may be deleted."),
		brokerNumber("num.partitions", Int, "1", false, 1, anyInt,
			"Partitions of a topic that is made without a number of them."),
		brokerNumber("default.replication.factor", Int, "1", false, 1, math.MaxInt16,
			"Replicas of a topic that is made without a number of them."),
		brokerNumber("socket.request.max.bytes", Int, "104857600", false, 1, anyInt, "Largest request, in bytes."),
		brokerNumber("queued.max.request.bytes", Long, "-1", false, -1, anyLong,
			"Bytes of requests in memory before further ones wait. -1 or 0: an eighth of the memory budget, at "+
				"most 1 GiB."),
		brokerNumber("fetch.max.bytes", Int, "57671680", false, 1024, anyInt, "Largest answer to a fetch, in bytes."),
		brokerNumber("max.incremental.fetch.session.cache.slots", Int, "1000", false, 0, anyInt,
			"Most fetch sessions that are kept at a time."),
		brokerNumber("max.request.partition.size.limit", Int, "2000", false, 1, anyInt,
			"Max partitions in one response to DescribeTopicPartitions."),
		endless(brokerNumber("connections.max.idle.ms", Long, "600000", false, -1, anyLong,
			"After how long an idle connection is closed, in ms.")),
		brokerNumber("offset.metadata.max.bytes", Int, "4096", false, 0, anyInt,
			"Largest metadata of a committed offset, in bytes. The protocol carries at most 32767."),
		brokerNumber("offsets.retention.minutes", Int, "10080", false, 1, anyInt,
			"How long an empty group's offsets are kept, in minutes."),
		brokerNumber("offsets.retention.check.interval.ms", Long, "600000", false, 1, anyLong,
			"How often expired offsets are looked for, in ms."),
		brokerNumber("offsets.commit.timeout.ms", Int, "5000", false, 1, anyInt,
			"How long a commit waits for Postgres, in ms."),
		brokerNumber("broker.session.timeout.ms", Int, "9000", false, 1, anyInt,
			"After how long without a heartbeat a broker is fenced, in ms."),
		brokerNumber("broker.heartbeat.interval.ms", Int, "2000", false, 1, anyInt,
			"How often a broker tells Postgres that it lives, in ms."),
		brokerNumber("log.cleaner.backoff.ms", Long, "15000", true, 0, anyLong,
			"Pause of the cleaner when no log is due to be compacted, in ms."),
		brokerNumber("log.cleaner.dedupe.buffer.size", Long, "134217728", true, 1<<20, anyLong,
			"Memory for the keys of one pass of compaction, in bytes: 128 MiB are enough for 2.9 million keys. "+
				"Unless it is set, a pass takes at most 1/16 of the memory budget."),
		brokerNumber("log.cleaner.threads", Int, "1", true, 1, anyInt, ""),
		{Name: "log.cleaner.io.max.bytes.per.second", Type: Double, Default: "1.7976931348623157E308", Broker: true,
			Dynamic: true,
			Doc:     "Bytes that compaction reads and writes per second, together.",
			Check:   positive("log.cleaner.io.max.bytes.per.second")},
		brokerNumber("log.retention.check.interval.ms", Long, "300000", false, 1, anyLong,
			"How often retention is applied, in ms."),
		brokerNumber("remote.log.manager.task.interval.ms", Long, "30000", false, 1, anyLong,
			"How often sealed segments are uploaded to the bucket, in ms."),
	}
}

// producerTable is what Kafka has for idempotent producers and transactions.
func producerTable() []Def {
	const anyInt = math.MaxInt32
	return []Def{
		brokerNumber("producer.id.expiration.ms", Int, "86400000", true, 1, anyInt,
			"After how long an idle idempotent producer is forgotten, in ms."),
		brokerNumber("transaction.max.timeout.ms", Int, "900000", false, 1, anyInt,
			"Longest time-out that a producer may ask for its transactions, in ms."),
		brokerNumber("transactional.id.expiration.ms", Int, "604800000", false, 1, anyInt,
			"After how long a transactional id that nobody uses is forgotten, in ms. If its producer still lives, it "+
				"has to be restarted."),
		brokerFlag("transaction.partition.verification.enable", "true", true,
			"Whether the leader of a partition asks the coordinator before the first record of a transaction. false: "+
				"it takes the word of clients older than Kafka 4.0, whose mistakes leave transactions that nobody "+
				"ends."),
	}
}

// groupTable is what Kafka has for consumer groups.
func groupTable() []Def {
	const anyInt = math.MaxInt32
	return []Def{
		brokerNumber("group.min.session.timeout.ms", Int, "6000", false, 1, anyInt,
			"Shortest session of a group's member, in ms."),
		brokerNumber("group.max.session.timeout.ms", Int, "1800000", false, 1, anyInt,
			"Longest session of a group's member, in ms."),
		brokerNumber("group.initial.rebalance.delay.ms", Int, "3000", false, 0, anyInt,
			"How long a new group waits for more members, in ms."),
		brokerNumber("group.max.size", Int, "2147483647", false, 1, anyInt, "Most members of a group."),

		{Name: "group.coordinator.rebalance.protocols", Type: List, Default: "classic,consumer", Broker: true,
			Doc:   "Group protocols that clients may use; classic is always one. share and streams have no effect.",
			Check: oneOf("group.coordinator.rebalance.protocols", true, "classic", "consumer", "share", "streams")},
		{Name: "group.consumer.assignors", Type: List, Default: "uniform,range", Broker: true,
			Doc:   "Assignors of the consumer group protocol, the default first.",
			Check: oneOf("group.consumer.assignors", true, "uniform", "range")},
		{Name: "group.consumer.migration.policy", Type: String, Default: "bidirectional", Broker: true,
			Doc: "Whether groups with members change between the classic and the consumer protocol: bidirectional, " +
				"upgrade, downgrade or disabled.",
			Check: func(v string) error {
				return oneOf("group.consumer.migration.policy", false, "bidirectional", "upgrade", "downgrade",
					"disabled")(strings.ToLower(v))
			}},

		brokerNumber("group.consumer.session.timeout.ms", Int, "45000", false, 1, anyInt,
			"Session of a member of the consumer group protocol, in ms."),
		brokerNumber("group.consumer.heartbeat.interval.ms", Int, "5000", false, 1, anyInt,
			"How often members of the consumer group protocol are told to send heartbeats, in ms."),
		brokerNumber("group.consumer.min.session.timeout.ms", Int, "45000", false, 1, anyInt,
			"Shortest session that a group of the consumer group protocol may have of its own, in ms."),
		brokerNumber("group.consumer.max.session.timeout.ms", Int, "60000", false, 1, anyInt,
			"Longest session that a group of the consumer group protocol may have of its own, in ms."),
		brokerNumber("group.consumer.min.heartbeat.interval.ms", Int, "5000", false, 1, anyInt,
			"Shortest heartbeat interval that a group of the consumer group protocol may have of its own, in ms."),
		brokerNumber("group.consumer.max.heartbeat.interval.ms", Int, "15000", false, 1, anyInt,
			"Longest heartbeat interval that a group of the consumer group protocol may have of its own, in ms."),
		brokerNumber("group.consumer.max.size", Int, "2147483647", false, 1, anyInt,
			"Most members of a group of the consumer group protocol."),
	}
}

// replicationTable is what Kafka has for copies of records: on other brokers, and on their way to
// other directories.
func replicationTable() []Def {
	const anyInt, anyLong = math.MaxInt32, math.MaxInt64
	return []Def{
		{Name: "replica.selector.class", Type: String, Default: "", Broker: true,
			Doc: "Which replica consumers are sent to: " + rackAwareSelector +
				" prefers one on the consumer's rack (client.rack), empty is the leader.",
			Check: oneOf("replica.selector.class", false, "", rackAwareSelector,
				"org.apache.kafka.common.replica.LeaderSelector")},
		brokerNumber("replica.lag.time.max.ms", Long, "10000", false, 1, anyLong,
			"How long a follower may lack records before it leaves the in-sync replicas, in ms."),
		brokerNumber("replica.fetch.wait.max.ms", Int, "500", false, 1, anyInt,
			"How long a follower's fetch waits for records, in ms."),
		brokerNumber("replica.socket.timeout.ms", Int, "30000", false, 1, anyInt,
			"After how long without an answer a follower gives a connection to its leader up, in ms."),
		brokerNumber("replica.high.watermark.checkpoint.interval.ms", Long, "5000", false, 1, anyLong,
			"How often high watermarks are written to disk, in ms."),
		brokerNumber("replica.fetch.max.bytes", Int, "1048576", false, 1, anyInt,
			"Most bytes of one partition in an answer to a follower. A single batch may be larger."),
		brokerNumber("replica.fetch.response.max.bytes", Int, "10485760", false, 1, anyInt,
			"Most bytes of one answer to a follower. Unless it is set, it shrinks to fit the memory budget."),
		brokerNumber("num.replica.fetchers", Int, "1", true, 1, 1000,
			"Connections over which the partitions of one leader are copied."),

		brokerFlag("auto.leader.rebalance.enable", "true", false,
			"Move leaderships back to preferred replicas when a broker leads too few partitions."),
		brokerNumber("leader.imbalance.check.interval.seconds", Long, "300", false, 1, math.MaxInt64/1_000_000_000,
			"How often the controller checks whether leadership is unbalanced, in seconds."),
		brokerNumber("leader.imbalance.per.broker.percentage", Int, "10", false, 0, 100,
			"Leaderships move back to a broker when other brokers lead more than this percentage of the partitions "+
				"that prefer it."),

		brokerFlag("follower.fetch.last.tiered.offset.enable", "true", true,
			"Whether an empty replica of a tiered topic begins where the bucket ends. false, Kafka's default: it "+
				"copies its leader's whole local log."),
		brokerNumber("leader.replication.throttled.rate", Long, "9223372036854775807", true, 0, anyLong,
			"Bytes per second that this broker sends to followers, of the replicas in "+
				"leader.replication.throttled.replicas of their topics. A replica in sync is never throttled."),
		brokerNumber("follower.replication.throttled.rate", Long, "9223372036854775807", true, 0, anyLong,
			"Bytes per second that this broker fetches as a follower, of the replicas in "+
				"follower.replication.throttled.replicas of their topics. A replica in sync is never throttled."),
		brokerNumber("replica.alter.log.dirs.io.max.bytes.per.second", Long, "9223372036854775807", true, 0, anyLong,
			"Bytes per second at which logs move to other log directories of this broker, all together."),
	}
}
