"""The only consumer of a group. Consumes and commits synchronously until stdin closes.

Arguments: bootstrap, topic, group, and an optional file for the librdkafka log.
Output lines:
  "c PARTITION OFFSET PRODUCER:PARTITION:SEQUENCE" for each record, with "?" for an invalid value
  "t PARTITION OFFSET" when a commit is sent
  "k PARTITION OFFSET" when a commit is acknowledged
"""
import select
import sys

from login import login_settings
from logs import log_settings
from confluent_kafka import Consumer, KafkaException, TopicPartition

bootstrap, topic, group = sys.argv[1:4]
consumer = Consumer({
    "bootstrap.servers": bootstrap,
    **login_settings(),
    "group.id": group,
    "session.timeout.ms": 6000,
    "heartbeat.interval.ms": 300,
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",
    "fetch.wait.max.ms": 100,
    "fetch.error.backoff.ms": 50,
    # librdkafka 2.16 does not repeat a Metadata request that a re-bootstrap discarded. A join that waits for the
    # response continues only after the next refresh.
    "topic.metadata.refresh.interval.ms": 10000,
    "reconnect.backoff.ms": 20,
    "reconnect.backoff.max.ms": 200,
    "retry.backoff.ms": 50,
    **log_settings(sys.argv[4:], "cgrp,broker,protocol,topic,metadata"),
})
out = sys.stdout


def name_of(value):
    name, _, padding = value.decode().rpartition(":")
    sequence = name.rpartition(":")[2]
    is_intact = sequence.isdigit() and padding == "x" * (int(sequence) * 37 % 900)
    return name if is_intact else "?"


# The offsets that are not committed yet. After a rebalance, their records are consumed again.
ends = {}
consumer.subscribe([topic], on_revoke=lambda *_: ends.clear())
while not select.select([sys.stdin], [], [], 0)[0]:
    for record in consumer.consume(500, 0.1):
        if record.error() is None:
            out.write(f"c {record.partition()} {record.offset()} {name_of(record.value())}\n")
            ends[record.partition()] = record.offset() + 1
    if not ends:
        continue
    for partition, end in ends.items():
        out.write(f"t {partition} {end}\n")
    out.flush()
    try:
        consumer.commit(offsets=[TopicPartition(topic, *place) for place in ends.items()], asynchronous=False)
    except KafkaException:
        # Retry, because these partitions may receive no further records.
        continue
    for partition, end in ends.items():
        out.write(f"k {partition} {end}\n")
    out.flush()
    ends.clear()
consumer.close()
