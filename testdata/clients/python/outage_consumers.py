"""One consumer for each group; ../README.md has the arguments and output."""
import os
import sys
import threading

from confluent_kafka import Consumer


def say(line):
    os.write(1, f"{line}\n".encode())  # one write, so that the threads' lines do not mix


def consume(address, topic, group):
    _, protocol, style = group.split(".")
    config = {"bootstrap.servers": address, "group.id": group, "group.protocol": protocol,
              "auto.offset.reset": "earliest", "enable.auto.commit": style != "async"}
    if protocol == "classic":
        config["session.timeout.ms"] = 10000
    if style == "frequent":
        config["auto.commit.interval.ms"] = 100

    consumer = Consumer(config)
    # on_revoke also gets the lost partitions.
    consumer.subscribe([topic], on_revoke=lambda *_: say(f"record {group}.events revoked"))
    while True:
        m = consumer.poll(0.03)
        if m is not None:
            say(f"record {group}.events {m.error()}" if m.error() else f"record {group} {m.value().decode()}")
        if style == "async":
            consumer.commit(asynchronous=True)


say("hello -")
for name in sys.argv[3:]:
    threading.Thread(target=consume, args=(*sys.argv[1:3], name), daemon=True).start()
sys.stdin.read()
os._exit(0)
