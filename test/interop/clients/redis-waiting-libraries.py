"""Runs python-redis-lock and django-redis against the Redis URLs in the arguments, and prints the results as JSON."""

import json
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from uuid import uuid4

import redis
import redis_lock
from django.conf import settings
from django.core.cache import caches

URLS = sys.argv[1:]
CLIENTS = [redis.from_url(url) for url in URLS]


def run_lock():
    name, counter = uuid4().hex, uuid4().hex

    def increment(client):
        for _ in range(5):
            # Without an expiry, the library waits in BLPOP for ever, so a lost wake-up would hang.
            with redis_lock.Lock(client, name):
                client.set(counter, int(client.get(counter) or 0) + 1)

    with ThreadPoolExecutor(12) as pool:
        list(pool.map(increment, CLIENTS * 4))
    with redis_lock.Lock(CLIENTS[0], name, expire=60, auto_renewal=True):
        start = time.monotonic()
        acquired = redis_lock.Lock(CLIENTS[1], name).acquire(timeout=1)
        waited = time.monotonic() - start
    return {"total": int(CLIENTS[2].get(counter)), "timedOut": not acquired and waited > 0.998}


def run_django():
    backend = "django_redis.cache.RedisCache"
    names = ["default", "second", "third"]
    settings.configure(CACHES={name: {"BACKEND": backend, "LOCATION": f"{url}/1"} for name, url in zip(names, URLS)})
    first, second, third = (caches[name] for name in names)
    CLIENTS[0].set(":1:hits", 100)
    first.set("hits", 1, timeout=3600)
    first.set_many({"user:1": {"name": "ann"}, "user:2": [2]})
    with second.lock("report", timeout=60):
        result = {"hits": second.incr("hits", 41), "added": second.add("hits", 0)}
    result["hours"] = round(third.ttl("hits") / 3600)
    result["users"] = third.get_many(sorted(third.iter_keys("user:*")))
    result["deleted"] = first.delete_pattern("user:*")
    result["keys"] = second.keys("*")
    result["info"] = CLIENTS[1].info("keyspace")["db1"]["keys"]
    third.clear()
    result["afterClear"] = [first.get("hits"), int(CLIENTS[2].get(":1:hits"))]
    return result


print(json.dumps({"lock": run_lock(), "django": run_django()}))
