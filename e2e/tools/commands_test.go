//go:build e2e

package tools

const org = "org.apache.kafka.tools."

var classes = map[string]string{
	"broker-api-versions": org + "BrokerApiVersionsCommand", "configs": "kafka.admin.ConfigCommand",
	"console-consumer": org + "consumer.ConsoleConsumer",
	"console-producer": org + "ConsoleProducer", "consumer-groups": org + "consumer.group.ConsumerGroupCommand",
	"consumer-perf-test": org + "ConsumerPerformance",
	"delete-records":     org + "DeleteRecordsCommand", "e2e-latency": org + "EndToEndLatency", "get-offsets": org +
		"GetOffsetShell", "groups": org + "GroupsCommand",
	"log-dirs": org + "LogDirsCommand", "producer-perf-test": org + "ProducerPerformance",
	"streams-application-reset": org + "StreamsResetter",
	"topics":                    org + "TopicCommand",
	"transactions":              org + "TransactionsCommand",
	"metadata-quorum":           org + "MetadataQuorumCommand",
	"delegation-tokens":         org + "DelegationTokenCommand",
	"share-groups":              org + "consumer.group.ShareGroupCommand",
	"console-share-consumer":    org + "consumer.ConsoleShareConsumer",
	"share-consumer-perf-test":  org + "ShareConsumerPerformance",
	"verifiable-share-consumer": org + "VerifiableShareConsumer",
	"streams-groups":            org + "streams.StreamsGroupCommand",
	"client-metrics":            org + "ClientMetricsCommand",
	"features":                  org + "FeatureCommand",
}

var files = map[string]string{
	"resets.csv":   "orders,0,2\norders,1,1\n",
	"records.json": `{"partitions":[{"topic":"orders","partition":0,"offset":1}],"version":1}`,
}

const orders = "k1:one\nk2:two\nk3:three\nk4:four\nk5:five\nk6:six\nk7:seven\nk8:eight\n"

const loggers = "--entity-type broker-loggers --entity-name 1 "

// commands run one after the other, so that each finds what the former ones left.
var commands = []command{
	{tool: "topics", args: "--create --topic orders --partitions 2 --config retention.ms=3600000"},
	{tool: "topics", args: "--create --topic orders --partitions 2 --if-not-exists"},
	{tool: "topics", args: "--create --topic bad/name"},
	{tool: "topics", args: "--create --topic many --replication-factor 3"},
	{tool: "topics", args: "--list --exclude-internal"},
	{tool: "topics", args: "--describe --topic orders",
		differs: "varve dev has one broker and lets it lead whatever it has; Kafka keeps the cluster's " +
			"min.insync.replicas"},
	{tool: "topics", args: "--describe --topic nobody"},
	{tool: "topics", args: "--alter --topic orders --partitions 1"},
	{tool: "topics", args: "--describe --under-replicated-partitions"},

	{tool: "configs", args: "--entity-type topics --entity-name orders --alter --add-config max.message.bytes=2000000"},
	{tool: "configs", args: "--entity-type topics --entity-name orders --alter --add-config no.such.config=1"},
	{tool: "configs", args: "--entity-type topics --entity-name orders --describe"},
	{tool: "configs", args: "--entity-type topics --entity-name orders --alter --delete-config max.message.bytes"},

	{tool: "configs", args: loggers + "--alter --add-config root=ERROR"},
	{tool: "configs", args: loggers + "--describe", only: " root="},
	{tool: "configs", args: loggers + "--alter --add-config root=LOUD"},
	{tool: "configs", args: loggers + "--alter --add-config nobody=INFO"},
	{tool: "configs", args: loggers + "--alter --delete-config root"},
	{tool: "configs", args: loggers + "--alter --add-config root=WARN"},

	{tool: "console-producer",
		args: "--topic orders --reader-property parse.key=true --reader-property key.separator=:", input: orders},
	{tool: "console-consumer", args: "--topic orders --from-beginning --max-messages 8 --group readers " +
		"--formatter-property print.key=true " +
		"--formatter-property print.partition=true --formatter-property print.offset=true", sorted: true},
	{tool: "console-consumer", args: "--topic orders --partition 0 --offset 1 --max-messages 1"},

	{tool: "get-offsets", args: "--topic orders"},
	{tool: "get-offsets", args: "--topic orders --time earliest"},
	{tool: "get-offsets", args: "--topic orders --time max-timestamp", numbers: true},
	{tool: "get-offsets", args: "--topic nobody"},

	{tool: "groups", args: "--list"},
	{tool: "consumer-groups", args: "--list"},
	{tool: "consumer-groups", args: "--describe --group readers"},
	{tool: "consumer-groups", args: "--describe --group readers --members"},
	{tool: "consumer-groups", args: "--describe --group readers --state"},
	{tool: "consumer-groups", args: "--describe --group nobody"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --to-earliest --dry-run"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --to-earliest --execute"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --to-latest --execute"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --shift-by -2 --execute"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --to-offset 1 --execute"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --to-offset 99 --execute"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --to-datetime " +
		"2020-01-01T00:00:00.000 --execute"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --by-duration PT1H --execute"},
	{tool: "consumer-groups", args: "--group readers --reset-offsets --from-file @resets.csv --execute"},
	{tool: "consumer-groups", args: "--group readers --topic orders --reset-offsets --to-current --export --dry-run"},
	{tool: "consumer-groups", args: "--group readers --topic orders:0 --delete-offsets"},
	{tool: "consumer-groups", args: "--group readers --topic nobody --delete-offsets"},
	{tool: "consumer-groups", args: "--group readers --delete"},
	{tool: "consumer-groups", args: "--group readers --delete"},

	{tool: "delete-records", args: "--offset-json-file @records.json"},
	{tool: "log-dirs", args: "--describe --topic-list orders",
		differs: "the bucket is shown as one more log directory"},
	{tool: "producer-perf-test", args: "--topic orders --num-records 1000 --record-size 100 --throughput -1",
		numbers: true},
	{tool: "consumer-perf-test", args: "--topic orders --num-records 1000", numbers: true},
	{tool: "e2e-latency", args: "--topic orders --num-records 100 --producer-acks all --record-size 100",
		numbers: true},
	{tool: "streams-application-reset", args: "--application-id nobody --input-topics orders"},

	{before: leaveTransactions, tool: "transactions", args: "list", numbers: true, sorted: true},
	{tool: "transactions", args: "list --duration-filter 0", numbers: true,
		differs: "only what runs for so long: Kafka adds ids without a transaction"},
	{tool: "transactions", args: "list --duration-filter 3600000", numbers: true, differs: "the same"},
	{tool: "transactions", args: "list --transactional-id-pattern cop.*", numbers: true},
	{tool: "transactions", args: "list --transactional-id-pattern cop(", numbers: true},
	{tool: "transactions", args: "describe --transactional-id copier", numbers: true},
	{tool: "transactions", args: "describe --transactional-id nobody"},
	{tool: "transactions", args: "describe-producers --topic ledger --partition 0", numbers: true},
	{tool: "transactions", args: "describe-producers --topic ledger --partition 1 --broker-id 1", numbers: true},
	{tool: "transactions", args: "find-hanging --topic ledger", numbers: true},
	{tool: "transactions", args: "find-hanging --broker-id 1", numbers: true},
	{tool: "transactions", args: "find-hanging --broker-id 1 --max-transaction-timeout 90", numbers: true},
	{tool: "transactions", args: "abort --topic ledger --partition 1 --start-offset 7"},
	{tool: "transactions", args: "abort --topic ledger --partition 1 --start-offset 0"},
	{tool: "transactions", args: "find-hanging --topic ledger", numbers: true},
	{tool: "transactions", args: "describe-producers --topic ledger --partition 1", numbers: true},
	{tool: "transactions", args: "forceTerminateTransaction --transactionalId copier"},
	{tool: "transactions", args: "forceTerminateTransaction --transactionalId nobody"},
	{tool: "transactions", args: "describe --transactional-id copier", numbers: true},
	{tool: "console-producer", args: "--topic ledger --reader-property parse.key=true --reader-property " +
		"key.separator=:", input: "a:committed\n"},
	{tool: "console-consumer", args: "--topic ledger --from-beginning --max-messages 1 --timeout-ms 20000 " +
		"--isolation-level read_committed"},

	{tool: "metadata-quorum", args: "describe --status", numbers: true,
		differs: "brokers are their own controllers, at the addresses of clients, and have no metadata log on disk"},
	{tool: "metadata-quorum", args: "describe --replication", numbers: true},
	{tool: "metadata-quorum", args: "describe --replication --human-readable", numbers: true},
	{tool: "delegation-tokens", args: "--describe --command-config /dev/null"},
	{tool: "delegation-tokens", args: "--create --max-life-time-period 1000 --command-config /dev/null"},
	{tool: "share-groups", args: "--list"},
	{tool: "streams-groups", args: "--list"},
	{tool: "client-metrics", args: "--describe"},
	{tool: "configs", args: "--entity-type users --entity-name eve --describe"},

	{tool: "topics", args: "--delete --topic orders"},
	{tool: "topics", args: "--delete --topic nobody"},
}
