"""Combines concurrent calls into one request, without a timer."""

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Hashable
from dataclasses import dataclass, field

from ._codec import JsonObject
from .errors import InvalidRequestError, MillraceError, UnavailableError

BATCH_ITEMS_MAX = 1000
IN_FLIGHT_MAX = 4

Send = Callable[[list[JsonObject]], Awaitable[list[JsonObject]]]
_Batch = list[tuple[JsonObject, asyncio.Future[JsonObject]]]


@dataclass
class _Queue:
    send: Send
    unsent: _Batch = field(default_factory=list)
    sender_count: int = 0


class Batcher:
    """Batches the items that are added in one event loop iteration, or while requests are in flight."""

    def __init__(self, spawn: Callable[[Coroutine[None, None, None]], asyncio.Task[None]]) -> None:
        self._spawn = spawn
        self._queues: dict[Hashable, _Queue] = {}

    async def add(self, key: Hashable, item: JsonObject, send: Send) -> JsonObject:
        """Returns an item's result. Items with the same key can share any of their `send` functions."""
        queue = self._queues.setdefault(key, _Queue(send))
        result: asyncio.Future[JsonObject] = asyncio.get_running_loop().create_future()
        if len(queue.unsent) % BATCH_ITEMS_MAX == 0 and queue.sender_count < IN_FLIGHT_MAX:
            queue.sender_count += 1
            self._spawn(self._drain(key, queue))
        queue.send = send
        queue.unsent.append((item, result))
        return await result

    def close(self) -> None:
        for queue in self._queues.values():
            _fail(queue.unsent, MillraceError("the client is closed"))

    async def _drain(self, key: Hashable, queue: _Queue) -> None:
        try:
            while queue.unsent:
                batch, queue.unsent = queue.unsent[:BATCH_ITEMS_MAX], queue.unsent[BATCH_ITEMS_MAX:]
                try:
                    await _send(queue, [entry for entry in batch if not entry[1].done()])
                finally:
                    _fail(batch, MillraceError("the client was closed during the request"))
        finally:
            queue.sender_count -= 1
            if queue.sender_count == 0 and not queue.unsent:
                del self._queues[key]


async def _send(queue: _Queue, batch: _Batch) -> None:
    try:
        results = await queue.send([item for item, _ in batch]) if batch else []
        if len(results) != len(batch):
            raise MillraceError("the response has no result: check that the URL is that of a broker")
        for (_, future), result in zip(batch, results, strict=True):
            if not future.done():
                future.set_result(result)
    except Exception as error:
        if isinstance(error, InvalidRequestError) and len(batch) > 1:
            # The broker applied nothing. Bisect the batch, so that only the responsible items fail.
            await _send(queue, batch[: len(batch) // 2])
            await _send(queue, batch[len(batch) // 2 :])
        else:
            # In an outage, unsent items fail too. Otherwise each batch would wait for one more timeout.
            _fail(batch + queue.unsent if isinstance(error, UnavailableError) else batch, error)


def _fail(batch: _Batch, error: Exception) -> None:
    for _, future in batch:
        if not future.done():
            future.set_exception(error)
