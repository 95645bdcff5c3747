"""Runs limits and redis-py against the Redis URLs in the arguments, and prints the results as JSON."""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import redis
from limits import parse
from limits.storage import storage_from_string
from limits.strategies import STRATEGIES

URLS = sys.argv[1:]
CLIENTS = [redis.from_url(url, decode_responses=True) for url in URLS]
POLL_SECONDS = 0.02
# One second, less the rounding of the server's clock.
WAIT_SECONDS_MIN = 0.998


def concurrently(function, items):
    with ThreadPoolExecutor(len(items)) as pool:
        return list(pool.map(function, items))


def error_of(function):
    try:
        function()
    except redis.RedisError as error:
        return type(error).__name__


def run_strategy(name):
    prefix = uuid4().hex
    limiters = [STRATEGIES[name](storage_from_string(url, key_prefix=prefix)) for url in URLS]
    first, second, _ = limiters
    hourly, brief = parse("10/hour"), parse("1/second")
    result = {"allowed": sum(concurrently(lambda limiter: limiter.hit(hourly, "ann"), limiters * 8))}
    result["remaining"] = second.get_window_stats(hourly, "ann").remaining
    first.clear(hourly, "ann")
    first.hit(hourly, "ann", cost=3)
    result["afterClear"] = second.get_window_stats(hourly, "ann").remaining
    first.storage.reset()
    result["afterReset"] = second.get_window_stats(hourly, "ann").remaining

    start = time.monotonic()
    assert first.hit(brief, "bob")
    while not second.hit(brief, "bob"):
        time.sleep(POLL_SECONDS)
    result["waitedForWindow"] = time.monotonic() - start > WAIT_SECONDS_MIN
    return result


def run_lock():
    name, counter = uuid4().hex, uuid4().hex

    def increment(client):
        with client.lock(name, timeout=3600, sleep=POLL_SECONDS):
            client.set(counter, int(client.get(counter) or 0) + 1)

    concurrently(increment, CLIENTS * 4)
    abandoned = CLIENTS[0].lock(name, timeout=1)
    successor = CLIENTS[1].lock(name, timeout=3600, sleep=POLL_SECONDS)
    start = time.monotonic()
    assert abandoned.acquire() and successor.acquire()
    waited = time.monotonic() - start
    assert successor.reacquire() and successor.extend(3600)
    return {
        "total": int(CLIENTS[2].get(counter)),
        "waitedForLease": waited > WAIT_SECONDS_MIN,
        "staleRelease": error_of(abandoned.release),
        "extendedHours": round(CLIENTS[2].ttl(name) / 3600),
    }


def run_pipeline():
    key, counter = uuid4().hex, uuid4().hex
    add = CLIENTS[0].register_script("return redis.call('incrby', KEYS[1], ARGV[1])")
    pipeline = CLIENTS[0].pipeline().incr(key).expire(key, 3600)
    add([key], [41], client=pipeline)

    def increment(watching):
        value = int(watching.get(counter) or 0)
        watching.multi()
        watching.set(counter, value + 1)

    concurrently(lambda client: client.transaction(increment, counter), CLIENTS * 4)
    return {
        "replies": pipeline.get(key).execute(),
        "aborted": error_of(CLIENTS[1].pipeline().incr(key).execute_command("UNKNOWN").execute),
        "afterAbort": CLIENTS[2].get(key),
        "total": int(CLIENTS[2].get(counter)),
    }


with ThreadPoolExecutor(len(STRATEGIES) + 2) as runs:
    futures = {name: runs.submit(run_strategy, name) for name in STRATEGIES}
    futures.update(lock=runs.submit(run_lock), pipeline=runs.submit(run_pipeline))
    print(json.dumps({name: future.result() for name, future in futures.items()}))
