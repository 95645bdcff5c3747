"""Runs counter commands through redis-py, and prints each response as a JSON line."""

import json
import sys

import redis

client = redis.Redis(port=int(sys.argv[1]), decode_responses=True)


def tell(answer):
    print(json.dumps(answer), flush=True)


tell(client.incr("py:visits"))
tell(client.incrby("py:visits", 41))
tell(client.decr("py:visits", 2))
tell(client.mget("py:visits", "py:nobody"))
pipeline = client.pipeline(transaction=False)
for _ in range(100):
    pipeline.incr("py:many")
tell(pipeline.execute() == list(range(1, 101)))
client.incrby("py:large", 2**63 - 1)
tell(client.get("py:large"))
try:
    client.incr("py:large")
except redis.ResponseError as error:
    tell(str(error))
tell(client.delete("py:visits", "py:many", "py:nobody"))
