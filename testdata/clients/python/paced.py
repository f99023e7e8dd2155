"""Produces at a steady rate: TOPIC RECORDS PER_SECOND BYTES keyed|keyless SETTING=VALUE...

Then it prints a line for each record, in order: "= " and the microseconds from when it was due until it was
acknowledged, or -1 if it has failed.
"""

import functools
import sys
import time

from confluent_kafka import KafkaError, Message, Producer


def main(topic: str, records: str, per_second: str, size: str, keys: str, *settings: str) -> None:
    producer = Producer(dict(s.split("=", 1) for s in settings))
    value = bytes(int(size))
    producer.produce(topic, value)
    producer.flush()

    micros = [-1] * int(records)

    def note(n: int, due: float, error: KafkaError | None, _: Message) -> None:
        if error is None:
            micros[n] = round((time.monotonic() - due) * 1e6)

    began = time.monotonic()
    for n in range(len(micros)):
        due = began + n / int(per_second)
        while time.monotonic() < due:
            producer.poll(max(0.001, due - time.monotonic()))
        key = str(n) if keys == "keyed" else None
        producer.produce(topic, value, key, on_delivery=functools.partial(note, n, due))
    producer.flush()

    for took in micros:
        print("=", took)


main(*sys.argv[1:])
