package config

const (
	inPostgres = "the metadata is in Postgres (varve.metadata.url)"
	noPlugins  = "Varve loads no plugins"
	noFlush    = "varve.durability decides when records reach the disk"
	atMetrics  = "/metrics at varve.http.listen has the metrics"

	kafkaSecurity = "org.apache.kafka.common.security."
)

// refusals are Kafka's broker settings that Varve does not implement, and whose absence would weaken
// security or durability. They take precedence over harmless.
var refusals = []rule{
	{names: "alter.config.policy.class.name create.topic.policy.class.name client.quota.callback.class",
		reason: noPlugins + ", so this policy would not be enforced; use ACLs and quotas"},
	{names: "principal.builder.class", reason: noPlugins + "; use ssl.principal.mapping.rules",
		except: kafkaSecurity + "authenticator.DefaultKafkaPrincipalBuilder"},
	{names: "sasl.server.callback.handler.class", reason: noPlugins + ", and checks passwords and tokens itself",
		except: kafkaSecurity + "oauthbearer.OAuthBearerValidatorCallbackHandler"},
	{names: "sasl.oauthbearer.jwt.validator.class", reason: noPlugins + ", and checks tokens itself",
		except: kafkaSecurity + "oauthbearer.DefaultJwtValidator " + kafkaSecurity + "oauthbearer.BrokerJwtValidator"},
	{names: "security.providers ssl.engine.factory.class ssl.provider ssl.secure.random.implementation",
		reason: noPlugins + ", and uses Go's cryptography"},
	{names: "ssl.trustmanager.algorithm", reason: "certificate chains are verified by PKIX", except: "PKIX SunX509"},
	{names: "sasl.server.max.receive.size", reason: "requests before a login are limited to 512 KiB", except: "524288"},
	{names: "config.providers",
		reason: "placeholders would be taken literally, also as passwords; use VARVE_ environment variables"},
	{names: "remote.log.storage.manager.class.name", reason: noPlugins + "; use varve.bucket.url"},
	{names: "log.cleaner.enable", reason: "topics with cleanup.policy=compact are always compacted", except: "true"},
	{names: "process.roles", reason: "every node is a broker and stores records",
		except: "broker broker,controller controller,broker"},
	{names: "transaction.two.phase.commit.enable", reason: "every open transaction is aborted at its timeout",
		except: "false"},
}

// harmless are Kafka's other broker settings that Varve does not implement. The first match counts.
var harmless = []rule{
	// Varve requires log.dirs.
	{names: "log.dir", reason: "write log.dirs"},

	{names: "controller.* metadata.* sasl.mechanism.controller.protocol early.start.listeners " +
		"initial.broker.registration.timeout.ms", reason: inPostgres},
	{names: "offsets.topic.* offsets.load.buffer.size transaction.state.log.* group.coordinator.*",
		reason: "groups, offsets and transactions are in Postgres, and as durable as that is"},
	{names: "share.coordinator.*", reason: "partition leaders write the state of share groups to Postgres"},
	{names: "group.streams.*", reason: "there are no streams groups; Kafka Streams works with classic groups"},
	{names: "group.consumer.*assignment.interval.ms", reason: "assignments are computed without delay"},

	{names: "sasl.kerberos.*", reason: "there are no Kerberos logins"},
	{names: "sasl.login.* sasl.client.callback.handler.class sasl.oauthbearer.assertion.* " +
		"sasl.oauthbearer.client.credentials.* sasl.oauthbearer.jwt.retriever.class sasl.oauthbearer.scope " +
		"sasl.oauthbearer.token.endpoint.url", reason: "brokers log in to each other with a password or certificate"},
	{names: "sasl.oauthbearer.scope.claim.name", reason: "ACLs grant permissions, and scopes do not"},
	{names: "ssl.protocol", reason: "ssl.enabled.protocols selects the TLS versions"},
	{names: "ssl.keymanager.algorithm", reason: "a listener has one certificate"},

	{names: "*.threads *.thread.pool.size num.recovery.threads.per.data.dir queued.max.requests *.purgatory.* " +
		"remote.log.reader.max.pending.tasks log.cleaner.io.buffer.* *socket.*.buffer.bytes socket.listen.backlog.size",
		reason: "threads, queues and buffers are sized automatically"},
	{names: "*.backoff.ms *.backoff.max.ms socket.connection.setup.* request.timeout.ms log.dir.failure.timeout.ms " +
		"transaction.*.cleanup.interval.ms log.flush.*.checkpoint.interval.ms remote.fetch.max.wait.ms " +
		"remote.list.offsets.request.timeout.ms", reason: "Varve has its own timing for this"},
	{names: "*.quota.window.*", reason: "this rate is limited continuously, without sample windows"},
	{names: "log.flush.*", reason: noFlush},
	{names: "replica.fetch.min.bytes", reason: "followers fetch each record at once"},
	{names: "controlled.shutdown.*", reason: "a stopping broker always hands its leaderships over"},

	{names: "remote.log.storage.* remote.log.metadata.*", reason: "varve.bucket.url configures tiered storage"},
	{names: "remote.log.index.file.cache.*", reason: "write varve.tier.cache.bytes"},
	{names: "metric.reporters metrics.* kafka.metrics.*", reason: atMetrics},
	{names: "telemetry.max.bytes", reason: "brokers collect no client metrics"},
}

// placeholders are broker and topic settings without effect that have a definition of their own,
// because clients are told their defaults.
var placeholders = []rule{
	{names: "compression.*.level", reason: "brokers compress at the codec's default level"},
	{names: "flush.messages flush.ms log.flush.interval.messages", reason: noFlush},
	{names: "preallocate log.preallocate", reason: "up to 128 KiB are preallocated automatically"},
	{names: "group.share.assignors", reason: "share groups always use the assignor simple"},
	{names: "log.cleaner.threads", reason: "a broker compacts one log at a time"},
	{names: "inter.broker.protocol.version", reason: "it is only reported to tools"},
	{names: "remote.log.delete.on.disable", reason: "uploaded segments stay readable until retention removes them"},
}
