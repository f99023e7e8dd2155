"""aiokafka. Its event loop runs in a thread of its own."""
import asyncio
import sys
import threading

import aiokafka
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.abc import AbstractTokenProvider
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import KafkaError
from aiokafka.helpers import create_ssl_context

import security
from contract import record, serve


class Token(AbstractTokenProvider):
    async def token(self):
        return security.TOKEN


COMMON = {"bootstrap_servers": sys.argv[1], "security_protocol": security.PROTOCOL}
# As docs/clients.md advises: aiokafka does not refresh metadata when ListOffsets meets a former leader.
COMMON["metadata_max_age_ms"] = 5000
if security.CA:
    COMMON["ssl_context"] = create_ssl_context(cafile=security.CA, certfile=security.CERTIFICATE, keyfile=security.CERTIFICATE)
if security.MECHANISM:
    COMMON |= {"sasl_mechanism": security.MECHANISM, "sasl_plain_username": security.USER, "sasl_plain_password": security.PASSWORD,
               "sasl_oauth_token_provider": Token() if security.TOKEN else None}
LOOP = asyncio.new_event_loop()
threading.Thread(target=LOOP.run_forever, daemon=True).start()


def run(coroutine):
    return asyncio.run_coroutine_threadsafe(coroutine, LOOP).result()


async def started(kind, *args, **options):
    client = kind(*args, **COMMON, **options)
    await client.start()
    return client


def check(answers):
    for topic, code, *_ in answers:
        if code:
            raise aiokafka.errors.for_code(code)(topic)


async def receive(consumer, **limits):
    batches = await consumer.getmany(timeout_ms=100, **limits)
    return [record(r.key, r.value, r.headers) for batch in batches.values() for r in batch]


async def send(producer, topic, records):
    sent = [await producer.send(topic, key=r.key.encode(), value=r.value and r.value.encode(), headers=[("from", r.origin.encode())]) for r in records]
    await asyncio.gather(*sent)


class Client:
    def __init__(self):
        self.admin = run(started(AIOKafkaAdminClient))
        self.producers = {}

    def create(self, topic, partitions, replicas):
        check(run(self.admin.create_topics([NewTopic(topic, partitions, replicas)])).topic_errors)

    def describe(self, topic):
        [described] = run(self.admin.describe_topics([topic]))
        return {p["partition"]: p["replicas"] for p in described["partitions"]}

    def delete(self, topic):
        check(run(self.admin.delete_topics([topic])).topic_error_codes)

    def produce(self, topic, how, records):
        run(self._transact(topic, how, records) if how in ("commit", "abort") else self._produce(topic, how, records))

    async def _produce(self, topic, how, records):
        if how not in self.producers:
            codec = None if how in ("none", "idempotent") else how
            self.producers[how] = await started(AIOKafkaProducer, compression_type=codec, enable_idempotence=how == "idempotent", linger_ms=10)
        await send(self.producers[how], topic, records)

    async def _transact(self, topic, end, records):
        if "transactional" not in self.producers:
            self.producers["transactional"] = await started(AIOKafkaProducer, transactional_id="aiokafka")
        producer = self.producers["transactional"]
        await producer.begin_transaction()
        await send(producer, topic, records)
        await (producer.commit_transaction() if end == "commit" else producer.abort_transaction())

    def read(self, topic, time, count):
        return run(self._read(topic, time, count))

    async def _read(self, topic, time, count):
        consumer = await started(AIOKafkaConsumer, topic, auto_offset_reset="none")
        partitions = [TopicPartition(topic, p) for p in consumer.partitions_for_topic(topic)]
        consumer.unsubscribe()
        consumer.assign(partitions)
        for partition, found in (await consumer.offsets_for_times({p: time for p in partitions})).items():
            if found:
                consumer.seek(partition, found.offset)
            else:
                await consumer.seek_to_end(partition)
        records = []
        while len(records) < count:
            records += await receive(consumer, max_records=count - len(records))
        await consumer.stop()
        return records

    def copy(self, group, topic, copy, count):
        return run(self._copy(group, topic, copy, count))

    async def _copy(self, group, topic, copy, count):
        consumer = await started(AIOKafkaConsumer, topic, group_id=group, enable_auto_commit=False, auto_offset_reset="earliest",
                                 isolation_level="read_committed")
        producer, copied = await started(AIOKafkaProducer, transactional_id=group), []
        while len(copied) < count:
            records = await receive(consumer)
            if records:
                async with producer.transaction():
                    await send(producer, copy, records)
                    offsets = {p: await consumer.position(p) for p in consumer.assignment()}
                    await producer.send_offsets_to_transaction(offsets, group)
                copied += records
        await producer.stop()
        await consumer.stop()
        return copied

    def join(self, group, topic, got, leaving):
        run(self._join(group, topic, got, leaving))

    async def _join(self, group, topic, got, leaving):
        consumer = await started(AIOKafkaConsumer, topic, group_id=group, enable_auto_commit=False, auto_offset_reset="earliest",
                                 heartbeat_interval_ms=500, session_timeout_ms=10000)
        while not leaving.is_set():
            records = await receive(consumer)
            if records:
                got(records)
                try:
                    await consumer.commit()
                except KafkaError as error:  # a dead broker's: the next commit says it again
                    print(error, file=sys.stderr)
        await consumer.stop()


serve(aiokafka.__version__, Client())
