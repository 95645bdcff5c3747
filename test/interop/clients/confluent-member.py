"""A consumer group member that prints its assignment on every change, until stdin closes.

Arguments: bootstrap, topic, group, strategy, and an instance ID for a static member.
"""
import json
import select
import sys

from confluent_kafka import Consumer

bootstrap, topic, group, strategy = sys.argv[1:5]
settings = {
    "bootstrap.servers": bootstrap,
    "group.id": group,
    "partition.assignment.strategy": strategy,
    "heartbeat.interval.ms": 100,
    "session.timeout.ms": 10000,
    "auto.offset.reset": "earliest",
}
if len(sys.argv) > 5:
    settings["group.instance.id"] = sys.argv[5]
consumer = Consumer(settings)
held = set()


def emit(**observations):
    print(json.dumps(observations), flush=True)


def assigned(_consumer, partitions):
    numbers = {each.partition for each in partitions}
    held.update(numbers)
    emit(assigned=sorted(numbers), held=sorted(held))


def revoked(_consumer, partitions):
    numbers = {each.partition for each in partitions}
    held.difference_update(numbers)
    emit(revoked=sorted(numbers), held=sorted(held))


consumer.subscribe([topic], on_assign=assigned, on_revoke=revoked, on_lost=revoked)
while not select.select([sys.stdin], [], [], 0)[0]:
    record = consumer.poll(0.05)
    if record is not None and record.error() is None:
        emit(value=(record.value() or b"").decode())
consumer.close()
