"""Writes transactions until the input ends; ../README.md has the arguments and output."""
import sys
import threading
import time

from confluent_kafka import KafkaException, Producer

TIMEOUT = 60  # seconds


def open_producer(address: str, transactional_id: str) -> Producer:
    while True:
        producer = Producer({"bootstrap.servers": address, "transactional.id": transactional_id})
        try:
            producer.init_transactions(TIMEOUT)
            return producer
        except KafkaException as error:
            print(error, file=sys.stderr)
            time.sleep(0.5)


def write(producer: Producer, topic: str, partitions: int, number: int) -> str:
    producer.begin_transaction()
    for _ in range(2):
        for partition in range(partitions):
            producer.produce(topic, str(number), partition=partition)
        producer.flush(TIMEOUT)
        time.sleep(0.3)

    if number % 4 == 3:
        producer.abort_transaction(TIMEOUT)
        return "aborted"
    producer.commit_transaction(TIMEOUT)
    return "committed"


def main(address: str, topic: str, partitions: int) -> None:
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()

    producer = open_producer(address, topic)
    number = 0
    while reader.is_alive():
        try:
            print(write(producer, topic, partitions, number), flush=True)
        except KafkaException as error:
            print(error, file=sys.stderr)
            print("unknown", flush=True)
            producer = open_producer(address, topic)  # this ends the transaction
        number += 1


main(sys.argv[1], sys.argv[2], int(sys.argv[3]))
