"""Runs counter commands through redis-py, and prints each response as a JSON line."""

import json
import sys

import redis

client = redis.Redis(port=int(sys.argv[1]), decode_responses=True)


def emit(reply):
    print(json.dumps(reply), flush=True)


emit(client.incr("py:visits"))
emit(client.incrby("py:visits", 41))
emit(client.decr("py:visits", 2))
emit(client.mget("py:visits", "py:nobody"))
pipeline = client.pipeline(transaction=False)
for _ in range(100):
    pipeline.incr("py:many")
emit(pipeline.execute() == list(range(1, 101)))
client.incrby("py:large", 2**63 - 1)
emit(client.get("py:large"))
try:
    client.incr("py:large")
except redis.ResponseError as error:
    emit(str(error))
emit(client.delete("py:visits", "py:many", "py:nobody"))
