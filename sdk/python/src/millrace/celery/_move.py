"""The command `celery move-from-redis`.

`celery migrate` leaves its source unchanged, so a second run repeats each task. It also misses the messages
in `unacked`, and queues that the application does not list. Here, a message leaves Redis only after its job
is stored, under an idempotency key that the next run derives again.
"""

import base64
import hashlib
import re
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

import click
from celery import Celery
from celery.backends.redis import RedisBackend
from celery.utils.functional import chunks
from kombu import Connection
from kombu.utils import json

from ..errors import InvalidRequestError
from ._channel import Transport
from ._messages import job_of, priority_of

_PAGE_ITEMS = 100


@click.command("move-from-redis")
@click.argument("url")
@click.option("--options", type=json.loads, default="{}", metavar="JSON", help="old broker_transport_options")
@click.option("--results", metavar="URL", help="old result_backend, whose keys chords need, or 'none'")
@click.option("--results-prefix", default="", help="global_keyprefix of the old result backend")
@click.pass_obj
def move_from_redis(context: Any, url: str, options: Any, results: str | None, results_prefix: str) -> None:
    """Move pending tasks from the Redis broker at URL to Millrace. Stop the old workers first."""
    app, counts = context.app, Counter[tuple[str, str]]()
    if results is None and isinstance(app.backend, RedisBackend):
        raise click.UsageError("pass --results with the old result_backend, or 'none' if that was not Redis")
    results = None if results == "none" else results
    if not all(re.match(r"(rediss?|sentinel|redis\+socket)://", each) for each in (url, results or url)):
        raise click.UsageError("URL and --results must be Redis URLs, such as redis://HOST:6379/0")
    if not isinstance(options, dict):
        raise click.UsageError("--options must be a JSON object")
    if not isinstance(target := app.connection_for_write().transport, Transport):
        raise click.UsageError("the application does not use Millrace: change its settings, and pass --app")
    if results and not isinstance(app.backend, RedisBackend):
        raise click.UsageError("--results copies keys only to a Redis result backend, such as Millrace's")
    try:
        channel = Connection(url, transport_options=options).channel()
        # Workers subscribe to remote control, and ignore an empty message.
        if channel.client.publish(channel._get_publish_topic(f"{app.conf.control_exchange}.pidbox", ""), ""):
            raise RuntimeError("workers still use this Redis, so tasks could run twice")
        if results:
            settings = {"result_backend_transport_options": {"global_keyprefix": results_prefix}}
            old = RedisBackend(app=Celery(set_as_current=False, changes=settings), url=results)
            click.echo(f"found {_copy_results(old, app.backend)} result keys, and copied the missing ones")
        _drain(channel, partial(_enqueue, target, counts))
    except Exception as error:
        raise click.ClickException(f"the move stopped; fix the cause and run it again: {error}") from error
    finally:
        for (verb, place), count in counts.items():
            click.echo(f"{verb} {count} tasks {place}")
    if any(verb == "left" for verb, _ in counts):
        raise click.ClickException("some tasks are still in Redis")
    if not counts:
        click.echo("found no tasks: if you expected some, check the database number and --options")


def _drain(channel: Any, move: Callable[[str, list[str], Any], bool]) -> None:
    """Passes each task's key, queues and message to `move`, in order. True removes the task."""
    # Kombu's own client adds the prefix only for some commands.
    client, prefix = RedisBackend.redis.Redis(connection_pool=channel.pool), channel.global_keyprefix
    unacked, index = prefix + channel.unacked_key, prefix + channel.unacked_index_key
    taken_at = dict(client.zscan_iter(index))
    for tag, text in sorted(client.hscan_iter(unacked), key=lambda entry: taken_at.get(entry[0], 0)):
        message, *route = json.loads(text)
        if move(unacked, _queues_of(channel, *route), message):
            client.pipeline().hdel(unacked, tag).zrem(index, tag).execute()
    for key in sorted({*client.scan_iter(_starting_with(prefix), 1000, "list")}):
        name, kept = key.decode(errors="replace"), 0
        # The suffix is a priority step.
        names = {name, re.sub(rf"{re.escape(channel.sep)}\d+$", "", name)}
        # Publishers add to the head of a list, so positions count from its tail.
        while page := client.lrange(key, -kept - _PAGE_ITEMS, -kept - 1):
            for text in reversed(page):
                message, route = _parse_task(text)
                queues = [each for each in route and _queues_of(channel, *route) if prefix + each in names]
                if message and move(name, queues, message):
                    client.lrem(key, -1, text)
                else:
                    kept += 1


def _queues_of(channel: Any, exchange: str, key: str) -> list[str]:
    """Kombu's own lookup would take each exchange that this process has not declared for a direct one."""
    table = channel.get_table(exchange) if exchange else [(key, "", key)]
    return [*{queue for own, pattern, queue in table if (re.match(pattern, key) if pattern else own == key)}]


def _parse_task(text: bytes) -> tuple[Any, list[str]]:
    """Returns a message and its route. The message is None for a reply, an event or foreign data."""
    with suppress(LookupError, TypeError, ValueError):
        message = json.loads(text)
        route = message["properties"]["delivery_info"]
        # A task of protocol 1 has no headers, but has `reply_to`.
        if "task" in message["headers"] or "reply_to" in message["properties"]:
            return message, [route["exchange"], route["routing_key"]]
    return None, []


def _enqueue(target: Any, counts: Counter[tuple[str, str]], key: str, queues: list[str], task: Any) -> bool:
    """Returns whether the task is now in Millrace. It never deserializes the body."""
    try:
        if not queues:
            raise ValueError("the key is not their queue; set global_keyprefix and sep in --options")
        # Kombu sets these when it restores a message, which must not change the idempotency key.
        for fields in (task["headers"], task["properties"]["delivery_info"]):
            fields.pop("redelivered", None)
        digest = hashlib.sha256(json.dumps(task, sort_keys=True).encode()).hexdigest()
        if task["content-encoding"] == "utf-8" and task["properties"].get("body_encoding") == "base64":
            with suppress(ValueError):  # The console can search only text.
                task["body"] = base64.b64decode(task["body"]).decode()
                task["properties"]["body_encoding"] = None
        job = job_of(task, priority_of(task, is_reversed=True))
        for queue in queues:
            target.broker.enqueue(target.broker.job_queue(queue), [job], digest)
            counts["moved", f"to the queue {queue}"] += 1
    except (InvalidRequestError, LookupError, ValueError) as error:
        counts["left", f"in the key {key!r}: {error}"] += 1
        return False
    return True


def _copy_results(old: Any, new: Any) -> int:
    """Copies the keys that the new backend lacks, with their expiry. Returns the number of old keys."""
    count, reads, writes = 0, old.client.pipeline(), new.client.pipeline(transaction=False)
    for kind in ("task_keyprefix", "group_keyprefix", "chord_keyprefix"):
        before, after = getattr(old, kind), getattr(new, kind)
        for keys in chunks(old.client.scan_iter(_starting_with(before.decode()), 1000), _PAGE_ITEMS):
            for key in keys:
                reads.type(key).pttl(key).mget(key)
            for key, (form, ttl_ms, [value]) in zip(keys, chunks(iter(reads.execute()), 3), strict=True):
                name = after + key.removeprefix(before)
                if form == b"string":
                    writes.set(name, value, nx=True, px=None if ttl_ms < 0 else ttl_ms + 1)
                elif not new.client.exists(name):
                    # One transaction could be too large, and the next run would skip a partial key.
                    writes.delete(draft := name + b".partial")
                    if form == b"zset":
                        for page in chunks(old.client.zscan_iter(key), _PAGE_ITEMS):
                            writes.zadd(draft, dict(page))
                    elif form == b"set":
                        for page in chunks(old.client.sscan_iter(key), _PAGE_ITEMS):
                            writes.sadd(draft, *page)
                    elif form == b"list":
                        for page in chunks(iter(old.client.lrange(key, 0, -1)), _PAGE_ITEMS):
                            writes.rpush(draft, *page)
                    if ttl_ms >= 0:
                        writes.pexpire(draft, ttl_ms)
                    if writes.exists(draft).execute()[-1]:
                        writes.rename(draft, name)
            writes.execute()
            count += len(keys)
    return count


def _starting_with(prefix: str) -> str:
    return re.sub(r"([][*?\\])", r"\\\1", prefix) + "*"
