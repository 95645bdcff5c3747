"""An idempotent and a transactional producer, which are replaced only after a fatal error. Runs until stdin closes.

Arguments: bootstrap, topic, partition count. See ../surviving-producers/producers.ts for the output.
"""
import itertools
import os
import sys
import threading
import time

from confluent_kafka import KafkaError, KafkaException, Producer

bootstrap, topic, partitions = sys.argv[1], sys.argv[2], range(int(sys.argv[3]))
PAUSE_S = 0.3
SETTINGS = {
    "bootstrap.servers": bootstrap,
    "enable.idempotence": True,
    "reconnect.backoff.max.ms": 1000,
    "log_level": 0,
}


def emit(kind, name, *fields):
    os.write(1, (" ".join(map(str, [kind, name, time.time() * 1000, *fields])) + "\n").encode())


def send(producer, name, partition, sequence, on_acknowledged):
    def report(error, message):
        if error is not None:
            emit("error", name, error.name())
        else:
            on_acknowledged(partition, sequence, -1 if message.offset() is None else message.offset())

    emit("sent", name, partition, sequence)
    value = f"{name}:{partition}:{sequence}:{'x' * (sequence * 37 % 900)}"
    producer.produce(topic, value=value, partition=partition, on_delivery=report)


def write_idempotently(name, sequences):
    producer = Producer(SETTINGS)
    for sequence in sequences:
        for partition in partitions:
            send(producer, name, partition, sequence, lambda *record: emit("acked", name, *record))
        end = time.monotonic() + PAUSE_S
        while (left := end - time.monotonic()) > 0:
            producer.poll(left)


def retry(call):
    while True:
        try:
            return call()
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def write_transactions(name, sequences):
    producer = Producer({**SETTINGS, "transactional.id": name, "transaction.timeout.ms": 20000})
    retry(producer.init_transactions)
    for sequence in sequences:
        stored = []
        is_aborted = sequence % 3 == 2
        producer.begin_transaction()
        try:
            for partition in partitions[:-1]:
                if is_aborted:
                    emit("aborted", name, partition, sequence)
                send(producer, name, partition, sequence, lambda *record: stored.append(record))
            producer.flush()
            time.sleep(PAUSE_S)
            retry(producer.abort_transaction if is_aborted else producer.commit_transaction)
            offsets = {partition: offset for partition, _, offset in stored}
            for partition in [] if is_aborted else partitions[:-1]:
                emit("acked", name, partition, sequence, offsets.get(partition, -1))
        except KafkaException as error:
            if is_fatal(error):
                raise
            emit("error", name, error.args[0].name())
            retry(producer.abort_transaction)


def is_fatal(error):
    return error.args[0].fatal() or error.args[0].code() == KafkaError._FATAL


def run(name, write):
    sequences = itertools.count()
    while True:
        try:
            write(name, sequences)
        except (KafkaException, SystemError) as error:
            # The binding wraps a fatal error if a delivery report follows it in the same poll.
            while isinstance(error, SystemError):
                error = error.__cause__
            emit("fatal", name, error.args[0].name() + ("" if is_fatal(error) else " (could not initialize or abort)"))
        time.sleep(PAUSE_S)


for arguments in ("librdkafka", write_idempotently), ("librdkafkatx", write_transactions):
    threading.Thread(target=run, args=arguments).start()
sys.stdin.read()
os._exit(0)
