"""The language that the test driver speaks with the client programs; ../README.md has its words."""
import sys
import threading
import traceback
from typing import NamedTuple, Optional


class Missing(Exception):
    """The library cannot do what it is asked."""


class Record(NamedTuple):
    key: str
    value: Optional[str]
    origin: str  # the value of its header "from"


def record(key, value, headers):
    """A record as libraries hand it over: bytes, and headers as pairs or None."""
    origin = dict(headers or ()).get("from", b"-")
    return Record(key.decode(), None if value is None else value.decode(), origin.decode())


_printing = threading.Lock()


def _say(*lines):
    with _printing:
        for line in lines:
            print(line, flush=True)


def _show(member, records):
    _say(*(f"record {member} {r.key} {'-' if r.value is None else r.value} {r.origin}" for r in records))


class _Member(threading.Thread):
    """Runs client.join(group, topic, got, leaving), which returns once leaving is set and the member has left."""

    def __init__(self, client, name, group, topic):
        super().__init__(daemon=True)
        self.leaving, self.error = threading.Event(), None
        self.work = lambda: client.join(group, topic, lambda records: _show(name, records), self.leaving)
        self.start()

    def run(self):
        try:
            self.work()
        except Exception as error:
            traceback.print_exc()  # a test that waits for records in vain never asks the member to leave
            self.error = error

    def leave(self):
        self.leaving.set()
        self.join()
        if self.error:
            raise self.error


def serve(version, client):
    """Obeys standard input until it ends. Methods that the client lacks are missing."""
    members = {}

    def produce(topic, how, origin, count):
        lines = [sys.stdin.readline().split() for _ in range(int(count))]
        client.produce(topic, how, [Record(key, None if value == "-" else value, origin) for key, value in lines])

    def join(member, group, topic):
        members[member] = _Member(client, member, group, topic)

    def describe(topic):
        _say(*(f"partition {id} {','.join(map(str, replicas))}" for id, replicas in client.describe(topic).items()))

    commands = {
        "create": lambda topic, partitions, replicas: client.create(topic, int(partitions), int(replicas)),
        "describe": describe,
        "delete": lambda topic: client.delete(topic),
        "produce": produce,
        "read": lambda topic, time, count: _show("-", client.read(topic, int(time), int(count))),
        "copy": lambda group, topic, copy, count: _show("-", client.copy(group, topic, copy, int(count))),
        "join": join,
        "leave": lambda member: members.pop(member).leave(),
    }
    _say(f"hello {version}")
    for line in iter(sys.stdin.readline, ""):
        command, *args = line.split()
        try:
            if command != "leave" and not hasattr(client, command):
                raise Missing
            commands[command](*args)
            _say("ok")
        except Missing:
            _say("missing")
        except Exception as error:
            _say("failed " + " ".join(repr(error).split()))
