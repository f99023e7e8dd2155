"""kafka-python, all Python."""
import sys
from contextlib import closing

import kafka
from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import NewTopic
from kafka.cluster import ClusterMetadata
from kafka.errors import KafkaConnectionError, KafkaError
from kafka.net.sasl.oauth import AbstractTokenProvider
from kafka.structs import OffsetAndMetadata

import security
from contract import record, serve

COMMON = {"bootstrap_servers": sys.argv[1].split(","), "security_protocol": security.PROTOCOL, "ssl_cafile": security.CA,
          "ssl_certfile": security.CERTIFICATE, "ssl_keyfile": security.CERTIFICATE, "sasl_mechanism": security.MECHANISM,
          "sasl_plain_username": security.USER, "sasl_plain_password": security.PASSWORD}


class Token(AbstractTokenProvider):
    def token(self):
        return security.TOKEN


if security.TOKEN:
    COMMON["sasl_oauth_token_provider"] = Token()

refresh_metadata = ClusterMetadata.refresh_metadata


async def refresh_despite_resets(cluster: ClusterMetadata, node_id: int | None = None) -> None:
    """The library's loop of refreshes survives only its own errors. A killed broker may reset a new connection."""
    try:
        await refresh_metadata(cluster, node_id)
    except OSError as error:
        raise KafkaConnectionError(error) from error


ClusterMetadata.refresh_metadata = refresh_despite_resets


def received(batches):
    return [record(r.key, r.value, r.headers) for batch in batches.values() for r in batch]


def transactional(id):
    producer = KafkaProducer(**COMMON, transactional_id=id)
    producer.init_transactions()
    return producer


def send(producer, topic, records):
    sent = [producer.send(topic, key=r.key.encode(), value=r.value and r.value.encode(), headers=[("from", r.origin.encode())]) for r in records]
    for future in sent:
        future.get()


def administer(command, *args):
    # An admin client goes on asking the controller that it found first: one that lives long does not survive it.
    with closing(KafkaAdminClient(**COMMON)) as admin:
        return getattr(admin, command)(*args)


class Client:
    def __init__(self):
        self.producers = {}

    def create(self, topic, partitions, replicas):
        administer("create_topics", [NewTopic(topic, partitions, replicas)])

    def describe(self, topic):
        [described] = administer("describe_topics", [topic])
        return {p["partition_index"]: p["replica_nodes"] for p in described["partitions"]}

    def delete(self, topic):
        administer("delete_topics", [topic])

    def produce(self, topic, how, records):
        if how in ("commit", "abort"):
            return self.transact(topic, how, records)
        if how not in self.producers:
            codec = None if how in ("none", "idempotent") else how
            self.producers[how] = KafkaProducer(**COMMON, compression_type=codec, enable_idempotence=how == "idempotent", linger_ms=10)
        send(self.producers[how], topic, records)

    def transact(self, topic, end, records):
        if "transactional" not in self.producers:
            self.producers["transactional"] = transactional("kafka-python")
        producer = self.producers["transactional"]
        producer.begin_transaction()
        send(producer, topic, records)
        producer.commit_transaction() if end == "commit" else producer.abort_transaction()

    def read(self, topic, time, count):
        consumer = KafkaConsumer(**COMMON, enable_auto_commit=False, auto_offset_reset="none")
        partitions = [TopicPartition(topic, p) for p in consumer.partitions_for_topic(topic)]
        consumer.assign(partitions)
        found = consumer.offsets_for_times({p: time for p in partitions})
        for partition in partitions:
            if found[partition]:
                consumer.seek(partition, found[partition].offset)
            else:
                consumer.seek_to_end(partition)
        records = []
        while len(records) < count:
            records += received(consumer.poll(100, max_records=count - len(records)))
        consumer.close()
        return records

    def copy(self, group, topic, copy, count):
        consumer = KafkaConsumer(topic, **COMMON, group_id=group, enable_auto_commit=False, auto_offset_reset="earliest",
                                 isolation_level="read_committed")
        producer, copied = transactional(group), []
        while len(copied) < count:
            records = received(consumer.poll(2000))  # join says why so long
            if records:
                producer.begin_transaction()
                send(producer, copy, records)
                offsets = {p: OffsetAndMetadata(consumer.position(p), "", -1) for p in consumer.assignment()}
                producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
                producer.commit_transaction()
                copied += records
        producer.close()
        consumer.close()
        return copied

    def join(self, group, topic, got, leaving):
        consumer = KafkaConsumer(topic, **COMMON, group_id=group, enable_auto_commit=False, auto_offset_reset="earliest",
                                 heartbeat_interval_ms=500, session_timeout_ms=10000)
        while not leaving.is_set():
            # A poll that ends while the member is being given its partitions forgets them for good: short ones do not do.
            try:
                records = received(consumer.poll(2000))
            except KafkaConnectionError as error:  # no broker is up, and the library does not retry by itself
                print(error, file=sys.stderr)
                continue
            if records:
                got(records)
                try:
                    consumer.commit()
                except KafkaError as error:  # a dead broker's: the next commit says it again
                    print(error, file=sys.stderr)
        consumer.close()


serve(kafka.__version__, Client())
