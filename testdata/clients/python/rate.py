"""Produces for some seconds, and prints the acknowledged MB/s: TOPIC SECONDS SETTING=VALUE..."""

import sys
import time

from confluent_kafka import KafkaError, Message, Producer


def fail(error: KafkaError, _: Message) -> None:
    sys.exit(str(error))


def main(topic: str, seconds: str, *settings: str) -> None:
    given: dict[str, str] = dict(s.split("=", 1) for s in settings)
    producer = Producer({**given, "delivery.report.only.error": True, "on_delivery": fail})
    value = bytes(1000)
    producer.produce(topic, value)
    producer.flush()

    records, began = 0, time.monotonic()
    while time.monotonic() - began < float(seconds):
        try:
            producer.produce(topic, value)
            records += 1
        except BufferError:
            producer.poll(0.01)
    producer.flush()
    print(records / 1000 / (time.monotonic() - began))


main(*sys.argv[1:])
