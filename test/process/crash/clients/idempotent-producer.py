"""An idempotent producer with unlimited retries. Runs until stdin closes.

Arguments: bootstrap, topic, partition count, records per second, and an optional file for the librdkafka log.
Output lines:
  "s PARTITION SEQUENCE" when a record is sent
  "a PARTITION SEQUENCE OFFSET" when it is acknowledged
  "f PARTITION SEQUENCE ERROR" when it fails

After a fatal librdkafka error, the program prints the error and exits.
"""
import select
import sys
import time

from login import login_settings
from logs import log_settings
from confluent_kafka import KafkaException, Producer

bootstrap, topic = sys.argv[1:3]
partitions, rate = int(sys.argv[3]), int(sys.argv[4])
OUTSTANDING_MAX = 2000
TICK_S = 0.02
FLUSH_S = 60

producer = Producer({
    "bootstrap.servers": bootstrap,
    **login_settings(),
    "enable.idempotence": True,
    "acks": "all",
    "compression.type": "gzip",
    "linger.ms": 5,
    "message.timeout.ms": 0,
    "reconnect.backoff.ms": 20,
    "reconnect.backoff.max.ms": 200,
    "retry.backoff.ms": 50,
    "topic.metadata.refresh.interval.ms": 1000,
    **log_settings(sys.argv[5:], "msg,eos,broker,protocol,topic,metadata"),
})
out = sys.stdout


def poll(seconds):
    """Prints the delivery reports. Only poll reports the cause of a fatal error; produce and flush can lose it."""
    try:
        producer.poll(seconds)
    except KafkaException as error:
        sys.exit(f"fatal error {error.args[0].name()}: {error.args[0].str()}")
    out.flush()


def reporter(partition, sequence):
    def report(error, message):
        if error is None:
            out.write(f"a {partition} {sequence} {message.offset()}\n")
        else:
            out.write(f"f {partition} {sequence} {error}\n")

    return report


sequences = [0] * partitions
iteration = 0
while not select.select([sys.stdin], [], [], max(TICK_S, 1 / rate))[0]:
    for _ in range(max(1, int(rate * TICK_S))):
        if len(producer) >= OUTSTANDING_MAX:
            break
        partition = iteration % partitions
        iteration += 1
        sequence = sequences[partition]
        sequences[partition] += 1
        value = f"librdkafka:{partition}:{sequence}:{'x' * (sequence * 37 % 900)}"
        key = f"{'-' if sequence % 5 == 4 else ''}w{sequence % 40}"
        out.write(f"s {partition} {sequence}\n")
        report = reporter(partition, sequence)
        try:
            producer.produce(topic, key=key, value=value, partition=partition, on_delivery=report)
        except KafkaException:
            poll(1)
            raise
    out.flush()
    poll(0)
deadline = time.monotonic() + FLUSH_S
while len(producer) > 0:
    if time.monotonic() > deadline:
        sys.exit(f"{len(producer)} records were not acknowledged in {FLUSH_S} s")
    poll(TICK_S)
