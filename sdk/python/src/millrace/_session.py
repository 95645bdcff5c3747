"""The resources that a client cannot share between event loops or processes."""

import asyncio
import queue
import socket
import ssl
import threading
import time
import uuid
from collections import defaultdict
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import AbstractAsyncContextManager, contextmanager, nullcontext, suppress
from http.client import HTTPException
from importlib import import_module
from typing import Any, TypeVar

import httpx

from ._batcher import Batcher
from ._bridge import block_on, start_thread
from ._connection import IDLE_SECONDS_MAX, Connection, Request, Response, no_response
from ._lease import Lease
from ._socket import Socket
from .errors import MillraceError

CLOSE_WAIT_SECONDS = 3
LANE_REQUESTS_MAX = 32
IDLE_CONNECTIONS_MAX = 2 * LANE_REQUESTS_MAX
# The least time between two upgrades at one URL. A proxy or an older broker rejects every one.
UPGRADE_INTERVAL_SECONDS = 60
_ONE_CONNECTION = httpx.Limits(max_connections=1, keepalive_expiry=IDLE_SECONDS_MAX)
_UPGRADE_SECONDS_MAX = 2
_CLOSED = "the client was closed during the request"

T = TypeVar("T")


class _BaseSession:
    def __init__(self, tls: ssl.SSLContext, lane: Callable[[int], AbstractAsyncContextManager[None]]) -> None:
        self.lanes: dict[str, AbstractAsyncContextManager[None]] = {
            "calls": lane(LANE_REQUESTS_MAX),
            "checks": lane(LANE_REQUESTS_MAX),
            "leases": nullcontext(),
        }
        self._tls = tls
        self._slots: list[tuple[str, int]] = []

    @contextmanager
    def idempotency_key(self) -> Iterator[str]:
        """Lends a slot to one call. The broker stores only the latest response of each slot."""
        try:
            slot, sequence = self._slots.pop()
        except IndexError:
            slot, sequence = str(uuid.uuid4()), 1
        try:
            yield f"millrace-slot:{slot}:{sequence}"
        finally:
            self._slots.append((slot, sequence + 1))


def _is_green() -> bool:
    """Returns whether gevent has patched sockets."""
    return socket.socket.__module__.startswith("gevent")


class _BlockingLane:
    def __init__(self, size: int) -> None:
        # Unlike a semaphore, this queue has no lock that a signal handler could find held, or leave so.
        # gevent can patch sockets but not threads. A native queue would then block the lane's users too.
        self._free = import_module("gevent.queue").Queue() if _is_green() else queue.SimpleQueue()
        for _ in range(size):
            self._free.put(None)

    async def __aenter__(self) -> None:
        self._free.get()

    async def __aexit__(self, *_: object) -> None:
        self._free.put(None)


class BlockingSession(_BaseSession):
    """The connections and idempotency slots that the threads of one process share in `block_on`."""

    def __init__(self, tls: ssl.SSLContext) -> None:
        super().__init__(tls, _BlockingLane)
        self._idle: dict[str, list[Connection]] = {}
        self.unbatched: set[object] = set()
        """The calls in flight that could have been batched."""
        self._busy: set[Connection] = set()
        self._is_closed = False
        self._green_thread = threading.get_native_id() if _is_green() else None

    def spawn(self, coroutine: Coroutine[Any, Any, object]) -> None:
        start_thread(lambda: block_on(coroutine))

    async def send(self, url: str, request: Request, timeout: float) -> Response:
        """Like `Session.send`, and with the same errors."""
        deadline = time.monotonic() + timeout
        # gevent's sockets work only in the native thread that created them, so other threads keep none.
        may_reuse = self._green_thread is None or self._green_thread == threading.get_native_id()
        idle = self._idle.setdefault(url, []) if may_reuse else []
        try:
            connection = _reuse(idle) or Connection(url, self._tls, timeout / 2)
        except OSError as error:
            raise httpx.ConnectError(str(error)) from error
        is_kept = False
        try:
            self._busy.add(connection)
            if not self._is_closed:
                response = connection.exchange(request, deadline)
                is_kept = may_reuse and len(idle) < IDLE_CONNECTIONS_MAX and not self._is_closed
                return response
        except (OSError, HTTPException) as error:
            if isinstance(error, TimeoutError):
                raise no_response(timeout) from None
            if not self._is_closed:
                raise httpx.ReadError(str(error)) from error
        finally:
            self._busy.discard(connection)
            if is_kept:
                idle.append(connection)
            else:
                connection.socket.close()
        raise MillraceError(_CLOSED)

    def close(self) -> None:
        self._is_closed = True
        for connection in self._busy.copy():
            with suppress(OSError):
                # Unlike `close`, this wakes the thread that waits for the response.
                connection.socket.shutdown(socket.SHUT_RDWR)
        for idle in self._idle.copy().values():
            while unused := _reuse(idle):
                unused.socket.close()


def _reuse(idle: list[Connection]) -> Connection | None:
    with suppress(IndexError):
        while not (connection := idle.pop()).is_reusable():
            connection.socket.close()
        return connection
    return None


class Session(_BaseSession):
    """The connections, idempotency slots and background tasks of one client in one event loop."""

    def __init__(self, tls: ssl.SSLContext, credentials: Mapping[str, str] | None = None) -> None:
        """Requests whose credentials are these headers share a WebSocket. All others use HTTP."""
        super().__init__(tls, asyncio.Semaphore)
        self._credentials = credentials
        self._sockets: dict[str, Socket] = {}
        self._retired: set[Socket] = set()
        self._upgrade_at: dict[str, float] = {}
        self._responsive: set[str] = set()
        """The URLs whose last request has succeeded over HTTP."""
        self.runners: dict[asyncio.Task[None], Callable[[float], None]] = {}
        """The task and `stop` method of each running worker and election."""
        self.lock_leases: set[Lease] = set()
        self.batcher = Batcher(self.spawn)
        # httpx's own pool scans all connections for each request, so each of these has only one.
        self._idle: dict[bytes, list[httpx.AsyncHTTPTransport]] = defaultdict(list)
        self._tasks: set[asyncio.Task[Any]] = set()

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

    async def send(self, url: str, request: Request, timeout: float) -> Response:
        """Sends a request once. The timeout covers everything from DNS to the response's last byte.

        HTTP carries the first request to a URL, so a wrong address or credential costs no upgrade.
        """
        own = self._credentials
        if own is None or request.headers.get("authorization") != own.get("authorization"):
            return await self._send_http(url, request, timeout)
        if url in self._responsive:
            self._responsive.remove(url)
            began_at = time.monotonic()
            if began_at >= self._upgrade_at.get(url, began_at):
                await self._upgrade(url, own, timeout / 2)
                timeout = max(timeout / 2, began_at + timeout - time.monotonic())
        connection = self._sockets.get(url)
        if connection and connection.is_usable() and (response := await connection.send(request, timeout)):
            return response
        response = await self._send_http(url, request, timeout)
        if response.status < 300:
            self._responsive.add(url)
        return response

    async def _upgrade(self, url: str, credentials: Mapping[str, str], timeout: float) -> None:
        """Opens a URL's WebSocket. Other requests use HTTP meanwhile, and after a failure."""
        if previous := self._sockets.get(url):
            if previous.is_usable():
                return
            self._retired = {each for each in (*self._retired, previous) if not each.is_closed}
        self._upgrade_at[url] = time.monotonic() + UPGRADE_INTERVAL_SECONDS
        connection = self._sockets[url] = Socket(url)
        try:
            with suppress(OSError, httpx.ReadTimeout):
                opening = connection.open(self._tls, credentials)
                await self._within(min(timeout, _UPGRADE_SECONDS_MAX), opening)
        finally:
            if not connection.is_usable():
                connection.close()

    async def _send_http(self, url: str, request: Request, timeout: float) -> Response:
        is_abandoned = False

        async def trace(event: str, _: object) -> None:
            # httpx can swallow a cancellation while it connects. An abandoned long poll would take a lease.
            if is_abandoned and event == "http11.send_request_headers.started":
                raise asyncio.CancelledError

        method, target, headers, content = request
        extensions = {"timeout": httpx.Timeout(timeout, connect=timeout / 2).as_dict(), "trace": trace}
        message = httpx.Request(method, url + target, headers=headers, content=content, extensions=extensions)
        try:
            response = await self._within(timeout, self._exchange(message))
        finally:
            is_abandoned = True
        return Response(response.status_code, response.headers, response.content)

    async def _within(self, timeout: float, work: Coroutine[Any, Any, T]) -> T:
        # Before Python 3.12, asyncio.wait_for can swallow a cancellation of the caller.
        task = self.spawn(work)
        try:
            done, _ = await asyncio.wait([task], timeout=timeout)
        finally:
            task.cancel()
        if not done:
            raise no_response(timeout)
        if task.cancelled():
            raise MillraceError(_CLOSED)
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
        for connection in (*self._sockets.values(), *self._retired):
            connection.close(MillraceError(_CLOSED))
        # A connection releases its socket in the next iteration of the event loop.
        await asyncio.gather(*self._tasks, asyncio.sleep(0), return_exceptions=True)
        for idle in self._idle.values():
            while idle:
                await idle.pop().aclose()
