"""Produces two records per codec to a delay topic: one with a due time and one with a delay.

If the fourth argument is a transactional ID, each transaction is aborted once and then repeated.
"""
import sys

from confluent_kafka import Producer

bootstrap, room, written, *transactional = sys.argv[1:]
written_ms = int(written)
failures = []


def delivered(error, _message):
    if error is not None:
        failures.append(str(error))


def send(producer, codec, prefix):
    delays = {"at": ("deliver-at", str(written_ms + 300)), "after": ("deliver-after", "PT0.5S")}
    for kind, delay in delays.items():
        producer.produce(
            room,
            key=codec,
            value=prefix + kind,
            headers=[("colour", "red"), delay, ("schedule-id", "%s %s" % (codec, prefix + kind))],
            timestamp=written_ms,
            partition=1,
            on_delivery=delivered,
        )
    if producer.flush(30) > 0:
        failures.append("not written in time")


for codec in ("none", "gzip", "snappy", "lz4", "zstd"):
    settings = {"bootstrap.servers": bootstrap, "compression.type": codec, "linger.ms": 20}
    if transactional:
        producer = Producer({**settings, "transactional.id": transactional[0]})
        producer.init_transactions(30)
        producer.begin_transaction()
        send(producer, codec, "aborted ")
        producer.abort_transaction(30)
        producer.begin_transaction()
        send(producer, codec, "")
        producer.commit_transaction(30)
    else:
        send(Producer(settings), codec, "")
    print(codec)
if failures:
    sys.exit("\n".join(failures))
