"""The resources that a client cannot share between event loops or processes."""

import asyncio
import ssl
import uuid
from collections import defaultdict
from collections.abc import Callable, Coroutine, Iterator
from contextlib import AbstractAsyncContextManager, contextmanager, nullcontext
from typing import Any, TypeVar

import httpx

from ._batcher import Batcher
from ._lease import Lease
from .errors import MillraceError

CLOSE_WAIT_SECONDS = 3
LANE_REQUESTS_MAX = 32
IDLE_CONNECTIONS_MAX = 2 * LANE_REQUESTS_MAX
# The broker closes an idle connection after 75 s.
_ONE_CONNECTION = httpx.Limits(max_connections=1, keepalive_expiry=55)

T = TypeVar("T")


class Session:
    """The connections, idempotency slots and background tasks of one client in one event loop."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        self.lanes: dict[str, AbstractAsyncContextManager[None]] = {
            "calls": asyncio.Semaphore(LANE_REQUESTS_MAX),
            "checks": asyncio.Semaphore(LANE_REQUESTS_MAX),
            "leases": nullcontext(),
        }
        self.runners: dict[asyncio.Task[None], Callable[[float], None]] = {}
        """The task and `stop` method of each running worker and election."""
        self.lock_leases: set[Lease] = set()
        self.batcher = Batcher(self.spawn)
        self._tls = tls
        # httpx's own pool scans all connections for each request, so each of these has only one.
        self._idle: dict[bytes, list[httpx.AsyncHTTPTransport]] = defaultdict(list)
        self._slots: list[tuple[uuid.UUID, int]] = []
        self._tasks: set[asyncio.Task[Any]] = set()

    @contextmanager
    def idempotency_key(self) -> Iterator[str]:
        """Lends a slot to one call. The broker stores only the latest response of each slot."""
        slot, sequence = self._slots.pop() if self._slots else (uuid.uuid4(), 1)
        try:
            yield f"millrace-slot:{slot}:{sequence}"
        finally:
            self._slots.append((slot, sequence + 1))

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Starts a task that its caller may abandon. `close` cancels it."""
        task = asyncio.create_task(coroutine)
        self._tasks.add(task)
        task.add_done_callback(self._forget)
        return task

    def _forget(self, task: asyncio.Task[Any]) -> None:
        self._tasks.remove(task)
        if not task.cancelled():
            task.exception()  # Prevents asyncio from logging the error of an abandoned request.

    async def send(self, request: httpx.Request, timeout: float) -> httpx.Response:
        """Sends a request once. The timeout covers everything from DNS to the response's last byte."""
        is_abandoned = False

        async def trace(event: str, _: object) -> None:
            # httpx can swallow a cancellation while it connects. An abandoned long poll would take a lease.
            if is_abandoned and event == "http11.send_request_headers.started":
                raise asyncio.CancelledError

        request.extensions = {
            "timeout": httpx.Timeout(timeout, connect=timeout / 2).as_dict(),
            "trace": trace,
        }
        # Before Python 3.12, asyncio.wait_for can swallow a cancellation of the caller.
        task = self.spawn(self._exchange(request))
        try:
            done, _ = await asyncio.wait([task], timeout=timeout)
        finally:
            is_abandoned = task.cancel()
        if not done:
            raise httpx.ReadTimeout(f"no response within {timeout:.3g} s")
        if task.cancelled():
            raise MillraceError("the client was closed during the request")
        return task.result()

    async def _exchange(self, request: httpx.Request) -> httpx.Response:
        idle = self._idle[request.url.netloc]
        connection = (
            idle.pop() if idle else httpx.AsyncHTTPTransport(verify=self._tls, limits=_ONE_CONNECTION)
        )
        try:
            response = await connection.handle_async_request(request)
            await response.aread()
        except BaseException:
            await connection.aclose()
            raise
        idle.append(connection)
        if len(idle) > IDLE_CONNECTIONS_MAX:
            await idle.pop(0).aclose()
        return response

    async def stop_runners(self) -> None:
        for stop in self.runners.values():
            stop(0)
        if self.runners:
            await asyncio.wait(self.runners, timeout=CLOSE_WAIT_SECONDS)

    async def close(self) -> None:
        for lease in self.lock_leases:
            lease.lose("the client was closed")
        self.batcher.close()
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)
        for idle in self._idle.values():
            while idle:
                await idle.pop().aclose()
