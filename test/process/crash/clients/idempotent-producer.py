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

from login import login_settings
from logs import log_settings
from confluent_kafka import Producer

bootstrap, topic = sys.argv[1:3]
partitions, rate = int(sys.argv[3]), int(sys.argv[4])
OUTSTANDING_MAX = 2000
TICK_S = 0.02


def on_error(error):
    if error.fatal():
        sys.exit(f"{error.name()}: {error.str()}")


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
    "error_cb": on_error,
    **log_settings(sys.argv[5:], "msg,eos,broker,protocol,topic,metadata"),
})
out = sys.stdout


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
        producer.produce(topic, key=key, value=value, partition=partition, on_delivery=report)
    out.flush()
    producer.poll(0)
    out.flush()
left = producer.flush(60)
out.flush()
sys.exit(1 if left > 0 else 0)
