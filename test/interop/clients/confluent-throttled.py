"""Produces a number of bytes under a client ID, and prints the longest throttle time in milliseconds."""
import json
import sys

from confluent_kafka import Producer

bootstrap, topic, client_id, size = sys.argv[1:5]
reported = [0.0]
failures = []
producer = Producer({
    "bootstrap.servers": bootstrap,
    "client.id": client_id,
    "acks": "all",
    "throttle_cb": lambda event: reported.append(event.throttle_time),
})
for _ in range(int(size) // 100_000):
    producer.produce(
        topic,
        value=b"x" * 100_000,
        on_delivery=lambda error, _message: failures.append(str(error)) if error is not None else None,
    )
if producer.flush(30) > 0:
    failures.append("not delivered in time")
print(json.dumps({"throttleMs": round(max(reported) * 1000), "failures": failures}))
