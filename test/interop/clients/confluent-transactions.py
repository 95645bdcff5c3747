"""Runs a transactional consume-transform-produce loop. Prints the read_committed result as one JSON value.

One producer copies the first half of the input, aborting and retrying every third transaction. A second
producer fences it during a transaction and copies the rest.
"""
import json
import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition

bootstrap, source, target, group = sys.argv[1:5]
COUNT = 60
observations = {}


def transactional(**more):
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": group, "linger.ms": 0, **more})
    producer.init_transactions(30)
    return producer


def reader(isolation):
    return Consumer({
        "bootstrap.servers": bootstrap,
        "group.id": group,
        "isolation.level": isolation,
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
    })


def values_of(topic, isolation):
    consumer = reader(isolation)
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    end = consumer.get_watermark_offsets(TopicPartition(topic, 0), 30)[1]
    values = []
    while consumer.position([TopicPartition(topic, 0)])[0].offset < end:
        record = consumer.poll(1)
        if record is not None and record.error() is None:
            values.append(record.value().decode())
    consumer.close()
    return values


plain = Producer({"bootstrap.servers": bootstrap})
for index in range(COUNT):
    plain.produce(source, value=str(index), partition=0)
plain.flush(30)

consumer = reader("read_committed")
consumer.subscribe([source])


def take(count):
    records = []
    while len(records) < count:
        record = consumer.poll(20)
        if record is None or record.error() is not None:
            sys.exit("no record: %s" % (record and record.error()))
        records.append(record)
    return records


def copy(producer, records):
    producer.begin_transaction()
    for record in records:
        producer.produce(target, value=record.value(), partition=0)
    offsets = [TopicPartition(source, 0, records[-1].offset() + 1)]
    producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 30)


first = transactional()
for iteration in range(6):
    records = take(5)
    if iteration % 3 == 2:
        copy(first, records)
        # An abort drops the client's queue. Flush first, so that the aborted records reach the broker.
        first.flush(30)
        first.abort_transaction(30)
    copy(first, records)
    first.commit_transaction(30)

records = take(5)
copy(first, records)
first.flush(30)
second = transactional()
try:
    first.commit_transaction(30)
except KafkaException as error:
    observations["fenced"] = [error.args[0].name(), error.args[0].fatal()]
copy(second, records)
second.commit_transaction(30)
for iteration in range(5):
    copy(second, take(5))
    second.commit_transaction(30)
[committed] = consumer.committed([TopicPartition(source, 0)], 30)
observations["offset"] = committed.offset
consumer.close()

observations["committed"] = values_of(target, "read_committed")
observations["uncommitted"] = len(values_of(target, "read_uncommitted"))
print(json.dumps(observations))
