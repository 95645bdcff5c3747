"""Copies one topic to another exactly once, using transactions, until stdin closes.

Takes one JSON argument; see CopierSettings in test/process/crash/exactly-once/copier-process-helpers.ts.
Output lines:
  "ready" when the producer has acquired the transactional ID
  "committed PARTITION:FIRST:END ..." when a commit is acknowledged, with the source ranges
  "ended REASON" after a fatal error (exit code 3); the harness must start a replacement
"""
import faulthandler
import json
import os
import random
import select
import sys
import threading
import time

from login import login_settings
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition, libversion

faulthandler.enable()
settings = json.loads(sys.argv[1])
source, target = settings["source"], settings["target"]
TRY_S = 5
HUNG_S = 20
RECORDS_MAX = 200
TRANSACTION_S_MAX = 0.15
ABORT_CHANCE = 0.05
CARELESS_S = 0.1

common = {
    "bootstrap.servers": settings["bootstrap"],
    **login_settings(),
    "reconnect.backoff.ms": 20,
    "reconnect.backoff.max.ms": 200,
    "retry.backoff.ms": 50,
    # Warnings and errors go to stderr, which the harness prints if the copier stalls.
    "log_level": 4,
}
# After a re-bootstrap, which librdkafka 2.10 added, send_offsets_to_transaction waits for a connection that the
# client has discarded, also against Kafka (librdkafka issue 5511).
recovery = {"metadata.recovery.strategy": "none"} if libversion()[1] >= 0x020A0000 else {}
producer = Producer({
    **common,
    **recovery,
    "transactional.id": settings["transactionalId"],
    "transaction.timeout.ms": settings["transactionTimeoutMs"],
    "linger.ms": 5,
})
member = {} if settings["instanceId"] is None else {"group.instance.id": settings["instanceId"]}
consumer = Consumer({
    **common,
    **member,
    "group.id": settings["group"],
    "session.timeout.ms": settings["sessionTimeoutMs"],
    "heartbeat.interval.ms": 200,
    "max.poll.interval.ms": 10000,
    "isolation.level": "read_committed",
    "enable.auto.commit": False,
    "auto.offset.reset": "earliest",
    "fetch.wait.max.ms": 50,
    "fetch.error.backoff.ms": 50,
    # librdkafka 2.16 does not repeat a Metadata request that a re-bootstrap discarded. A join that waits for the
    # response continues only after the next refresh.
    "topic.metadata.refresh.interval.ms": 10000,
})


def emit(line):
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def with_retries(call):
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def send_offsets(offsets, group):
    """Sends offsets, and exits if the call ignores its timeout.

    If a Metadata response omits the restarting group coordinator, librdkafka can wait without sending a request
    (issues 5511 and 5456). A broker that does not respond makes the call fail within its timeout instead.
    """

    def give_up():
        emit("ended send_offsets_to_transaction ignored its timeout")
        os._exit(3)

    watchdog = threading.Timer(HUNG_S, give_up)
    watchdog.start()
    try:
        producer.send_offsets_to_transaction(offsets, group, TRY_S)
    finally:
        watchdog.cancel()


class Transaction:
    """The open transaction, if any. Holds a range [first, end) for each source partition."""

    def __init__(self):
        self.ranges = {}
        self.ends_at = 0

    def add(self, record):
        partition, offset = record.partition(), record.offset()
        if not self.ranges:
            producer.begin_transaction()
            self.ends_at = time.monotonic() + random.uniform(0, TRANSACTION_S_MAX)
        first, _ = self.ranges.get(partition, (offset, offset))
        self.ranges[partition] = (first, offset + 1)
        value = b"%d/%d/%s" % (partition, offset, record.value())
        producer.produce(target, value=value, partition=offset % settings["targetPartitions"])

    def is_due(self):
        count = sum(end - first for first, end in self.ranges.values())
        return count >= RECORDS_MAX or (count > 0 and time.monotonic() >= self.ends_at)

    def commit(self):
        offsets = [TopicPartition(source, partition, end) for partition, (_, end) in self.ranges.items()]
        if settings["careless"]:
            self.commit_carelessly(offsets)
        else:
            group = consumer.consumer_group_metadata()
            with_retries(lambda: send_offsets(offsets, group))
            with_retries(lambda: producer.commit_transaction(TRY_S))
        taken = [f"{partition}:{first}:{end}" for partition, (first, end) in self.ranges.items()]
        emit("committed " + " ".join(taken))
        self.ranges = {}

    def commit_carelessly(self, offsets):
        """Sends records and offsets in either order, with a pause in which the process can be killed."""
        steps = [
            lambda: consumer.commit(offsets=offsets, asynchronous=False),
            lambda: time.sleep(CARELESS_S),
            lambda: with_retries(lambda: producer.commit_transaction(TRY_S)),
        ]
        for step in random.choice([steps, steps[::-1]]):
            step()

    def abort(self):
        """Aborts the open transaction and rewinds, so that the same records are consumed again."""
        ranges, self.ranges = self.ranges, {}
        with_retries(lambda: producer.abort_transaction(TRY_S))
        for partition in consumer.assignment():
            if partition.partition in ranges:
                first, _ = ranges[partition.partition]
                consumer.seek(TopicPartition(source, partition.partition, first))

    def leave(self, *_):
        """Handles revoked partitions. Their new owners resume from the committed offsets."""
        if self.ranges:
            self.ranges = {}
            with_retries(lambda: producer.abort_transaction(TRY_S))


def work(transaction):
    record = consumer.poll(0.02)
    # A consumer reports a fatal error with the code _FATAL, and does not set the error's fatal flag.
    if record is not None and record.error() is not None and record.error().code() == KafkaError._FATAL:
        raise KafkaException(record.error())
    try:
        if record is not None and record.error() is None:
            transaction.add(record)
        if transaction.is_due():
            if random.random() < ABORT_CHANCE:
                transaction.abort()
            else:
                transaction.commit()
    except KafkaException as error:
        if error.args[0].fatal():
            raise
        # If the abort also fails, the client exits.
        transaction.abort()


def run():
    with_retries(lambda: producer.init_transactions(TRY_S))
    emit("ready")
    transaction = Transaction()
    consumer.subscribe([source], on_revoke=transaction.leave, on_lost=transaction.leave)
    while not select.select([sys.stdin], [], [], 0)[0]:
        work(transaction)
    if transaction.ranges:
        transaction.commit()
    consumer.close()


try:
    run()
except KafkaException as problem:
    emit(f"ended {problem.args[0].name()}: {problem.args[0].str()}")
    sys.exit(3)
