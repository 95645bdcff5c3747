"""Writes rows of the transactional outbox through the caller's connection. Depends on no driver."""

import asyncio
import inspect
import sys
from collections.abc import Callable, Coroutine
from contextlib import closing
from dataclasses import dataclass
from typing import Any, Generic, TypeVar
from weakref import WeakValueDictionary

from typing_extensions import Unpack

from ._codec import JsonObject, as_text, encode
from ._options import JobOptions, check_names
from ._tracing import send_span
from ._transport import Transport
from ._writes import (
    EVENT_TOPIC,
    NAME,
    TOPIC,
    Headers,
    event_body,
    increment_body,
    job_body,
    record_body,
    text,
)
from .errors import InvalidRequestError
from .models import EventId, NewJob
from .settings import Key

_ROW_BYTES_MAX = 400 * 1024
_ORDERING_KEY = r"[^\x00\ud800-\udfff]{1,255}", "1 to 255 characters"
_INSERT = "INSERT INTO millrace.outbox (kind, target, body, ordering_key) SELECT {}, {}, ({})::text::json, {}"
# Writes only if an earlier statement gave the transaction an ID. Otherwise it assigns the ID, so a second run
# succeeds if, and only if, both share a transaction. That needs no knowledge of the driver's state.
_CHECKED_INSERT = (
    f"{_INSERT} WHERE CASE WHEN pg_current_xact_id_if_assigned() IS NULL THEN pg_current_xact_id() IS NULL"
    " ELSE true END RETURNING true AS inserted"
)
_NO_TRANSACTION = (
    "the outbox row was not written, because the connection is not in a transaction: "
    "open one first, such as with Django's atomic() or the connection's transaction()"
)

_locks: WeakValueDictionary[int, asyncio.Lock] = WeakValueDictionary()
"""By the `id` of a connection. Without a lock, a row could overtake one that needs a second run."""

_Row = tuple[str | None, ...]
T = TypeVar("T")


@dataclass
class _Writer(Generic[T]):
    """`T` is the result of a call, which is a coroutine for asyncio."""

    _connection: Any
    _is_async: bool
    _allows_autocommit: bool

    def _write(self, kind: str, target: str, body: JsonObject, key: Key | None, result: object = None) -> T:
        if kind in ("job", "webhook"):
            with send_span(target, [body]):
                pass
        key = None if key is None else text("ordering key", as_text(key), _ORDERING_KEY)
        row = kind, target, encode(body, "outbox row", _ROW_BYTES_MAX).decode(), key
        connection = self._connection

        def write() -> object:
            if fake := Transport.fake:
                is_django = getattr(connection, "in_atomic_block", None) is False
                if is_django and not self._allows_autocommit and connection.get_autocommit():
                    raise InvalidRequestError(_NO_TRANSACTION)
                fake._insert(None if self._is_async else connection, kind, target, body)
            elif self._allows_autocommit:
                with closing(connection.cursor()) as cursor:
                    cursor.execute(_INSERT.format(*["%s"] * 4), row)
            elif not (_try_insert(connection, row) or _try_insert(connection, row)):
                raise InvalidRequestError(_NO_TRANSACTION)
            return result

        async def write_async() -> object:
            if Transport.fake:
                return write()
            async with _locks.setdefault(id(connection), asyncio.Lock()):
                if not (await _try_insert_async(connection, row) or await _try_insert_async(connection, row)):
                    raise InvalidRequestError(_NO_TRANSACTION)
            return result

        run: Callable[[], Any] = write_async if self._is_async else write
        outcome: T = run()
        return outcome


class _Jobs(_Writer[T]):
    def enqueue(
        self,
        queue: str,
        payload: object,
        *,
        name: str | None = None,
        ordering_key: Key | None = None,
        **options: Unpack[JobOptions],
    ) -> T:
        """Like `client.jobs.enqueue`. The `delay` counts from the insert."""
        check_names(options, JobOptions)
        body = job_body(NewJob(payload, name=name, **options))
        return self._write("job", text("queue", queue, NAME), body, ordering_key)


class _Counters(_Writer[T]):
    def increment(self, namespace: str, name: Key, by: int = 1, *, ordering_key: Key | None = None) -> T:
        """Like `client.counters.increment`, but returns no value."""
        return self._write(
            "counter", text("namespace", namespace, TOPIC), increment_body(name, by), ordering_key
        )


class _Records(_Writer[T]):
    def publish(
        self,
        topic: str,
        value: object,
        *,
        key: Key | bytes | None = None,
        headers: Headers | None = None,
        ordering_key: Key | None = None,
    ) -> T:
        """Like `client.records.publish`, but returns no offset."""
        return self._write(
            "record", text("topic", topic, TOPIC), record_body(value, key, headers), ordering_key
        )


class _Webhooks(_Writer[T]):
    def send(
        self,
        tenant: Key,
        type: str,
        payload: object,
        *,
        id: Key | None = None,
        topic: str = EVENT_TOPIC,
        ordering_key: Key | None = None,
    ) -> T:
        """Like `client.webhooks.send`, but the result has only the `id`."""
        event = event_body(tenant, type, payload, id)
        return self._write("webhook", text("topic", topic, TOPIC), event, ordering_key, EventId(event["id"]))


Sent = TypeVar("Sent")


class _Outbox(Generic[T, Sent]):
    def __init__(self, connection: object, *, _allows_autocommit: bool = False) -> None:
        is_async = isinstance(self, AsyncOutbox)
        if not (Transport.fake and connection is None):
            _check_connection(connection, is_async)
        self.jobs = _Jobs[T](connection, is_async, _allows_autocommit)
        self.counters = _Counters[T](connection, is_async, _allows_autocommit)
        self.records = _Records[T](connection, is_async, _allows_autocommit)
        self.webhooks = _Webhooks[Sent](connection, is_async, _allows_autocommit)


class Outbox(_Outbox[None, EventId]):
    """Calls that take effect only if your database transaction commits. Create it with `client.outbox`."""


class AsyncOutbox(_Outbox[Coroutine[Any, Any, None], Coroutine[Any, Any, EventId]]):
    """An `Outbox` for asyncio."""


def _check_connection(connection: object, is_async: bool) -> None:
    execute, name = getattr(connection, "execute", None), type(connection).__name__
    if hasattr(type(connection), "acquire") or not (execute or hasattr(connection, "cursor")):
        raise TypeError(
            f"the outbox needs the connection of your transaction, not a pool or engine; got {name}"
        )
    # The methods of a pooled asyncpg connection are plain functions that return coroutines.
    if is_async != (_is_from("asyncpg", connection) or inspect.iscoroutinefunction(execute)):
        advice = "Millrace or enqueue_in" if is_async else "AsyncMillrace or enqueue_in_async"
        raise TypeError(f"{name} is {'synchronous' if is_async else 'asynchronous'}: use {advice}")


def _is_from(package: str, value: object) -> bool:
    return any(each.__module__.partition(".")[0] == package for each in type(value).__mro__)


def _try_insert(connection: Any, row: _Row) -> bool:
    if not hasattr(connection, "execute"):
        with closing(connection.cursor()) as cursor:
            return _try_insert(cursor, row)
    # A cursor of psycopg2 returns None, and holds the result itself.
    return (_execute(connection, row) or connection).fetchone() is not None


async def _try_insert_async(connection: Any, row: _Row) -> bool:
    if _is_from("asyncpg", connection):
        return await connection.fetchrow(_CHECKED_INSERT.format("$1", "$2", "$3", "$4"), *row) is not None
    found = (await _execute(connection, row) or connection).fetchone()
    return (await found if inspect.isawaitable(found) else found) is not None


def _execute(connection: Any, row: _Row) -> Any:
    """Returns an awaitable if the connection is asynchronous."""
    if _is_from("sqlalchemy", connection) and not hasattr(connection, "cursor"):
        statement = sys.modules["sqlalchemy"].text(_CHECKED_INSERT.format(":a", ":b", ":c", ":d"))
        return connection.execute(statement, dict(zip("abcd", row, strict=True)))
    return connection.execute(_CHECKED_INSERT.format(*["%s"] * 4), row)
