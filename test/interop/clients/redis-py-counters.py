"""Runs counter commands through redis-py, and prints each response as a JSON line."""

import json
import sys

import redis

client = redis.Redis(port=int(sys.argv[1]), decode_responses=True)


def emit(reply):
    print(json.dumps(reply), flush=True)


emit(client.execute_command("COUNTER.INCR", "py:visits"))
emit(client.execute_command("COUNTER.INCRBY", "py:visits", 41))
emit(client.execute_command("COUNTER.DECRBY", "py:visits", 2))
emit(client.execute_command("COUNTER.MGET", "py:visits", "py:nobody"))
pipeline = client.pipeline(transaction=False)
for _ in range(100):
    pipeline.execute_command("COUNTER.INCR", "py:many")
emit(pipeline.execute() == list(range(1, 101)))
client.execute_command("COUNTER.INCRBY", "py:large", 2**63 - 1)
emit(client.execute_command("COUNTER.GET", "py:large"))
try:
    client.execute_command("COUNTER.INCR", "py:large")
except redis.ResponseError as error:
    emit(str(error))
emit(client.execute_command("COUNTER.DEL", "py:visits", "py:many", "py:nobody"))
