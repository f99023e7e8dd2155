"""A share consumer; ../README.md has its arguments and output."""
import select
import sys

from confluent_kafka import AcknowledgeType, ShareConsumer


def process(message):
    kind = message.value().split(b"-")[0]
    if kind == b"invalid":
        return AcknowledgeType.REJECT
    if kind == b"poison" or kind == b"flaky" and message.delivery_count() < 2:
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT


address, group, topic, mode = sys.argv[1:]
config = {"bootstrap.servers": address, "group.id": group}
if mode == "explicit":
    config["share.acknowledgement.mode"] = mode

with ShareConsumer(config) as consumer:
    consumer.subscribe([topic])
    while not select.select([sys.stdin], [], [], 0)[0]:
        lines = ["poll"]
        for m in consumer.poll(0.2):
            if m.error():
                sys.exit(str(m.error()))
            lines.append(f"got {m.partition()} {m.offset()} {m.delivery_count()} {m.value().decode()}")
            if mode == "explicit":
                consumer.acknowledge(m, process(m))
        print("\n".join(lines), flush=True)
        if mode == "explicit":
            for p, error in consumer.commit_sync().items():
                if error is None:
                    print(f"confirmed {p.partition}", flush=True)
                else:
                    print(p.partition, error, file=sys.stderr)
