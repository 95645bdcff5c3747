"""The life cycle that workers and elections share: running, stopping and signals."""

import asyncio
import logging
import math
import os
import signal
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import Context
from typing import Any

from typing_extensions import Self

from ._codec import seconds
from ._transport import Transport
from .errors import MillraceError
from .settings import Duration

logger = logging.getLogger("millrace")


class AsyncRunner(ABC):
    """A loop that runs once, either in `run` or in the background of an `async with` block."""

    def __init__(self, transport: Transport, stop_timeout: Duration) -> None:
        self._transport = transport
        self._stop_timeout = stop_timeout
        self._stop_at: float | None = None
        self._task: asyncio.Task[None] | None = None
        self._waiters: set[asyncio.Future[None]] = set()

    async def run(self) -> None:
        """Runs until stopped. Raises errors that a retry cannot fix, such as `AuthenticationError`.

        In the main thread, SIGTERM and Ctrl-C call `stop`, unless your application handles SIGTERM.
        A second signal, or cancelling this call, skips the stop timeout.
        """
        with stop_on_signals(self):
            self._start()
            await self._join()

    def stop(self, timeout: Duration | None = None) -> None:
        """Starts a graceful stop and returns. You can call it from any thread or signal handler.

        Work is cancelled after `timeout` seconds. Default: a worker's `stop_timeout`; 0 for an election.
        """
        stop_at = time.monotonic() + seconds(self._stop_timeout if timeout is None else timeout)
        self._stop_at = stop_at if self._stop_at is None else min(stop_at, self._stop_at)
        if self._task and not self._task.done():
            self._task.get_loop().call_soon_threadsafe(self._notify)

    @property
    def is_stopping(self) -> bool:
        return self._stop_at is not None

    async def __aenter__(self) -> Self:
        self._start().add_done_callback(_log_failure)
        return self

    async def __aexit__(self, *_: object) -> None:
        self.stop()
        await self._join()

    @abstractmethod
    async def _run(self) -> None: ...

    def _start(self) -> asyncio.Task[None]:
        if self._task:
            raise MillraceError("a worker or election can run only once: create a new one")
        # Like a new thread, the work inherits no context variables. They can hold objects that are not
        # thread-safe, such as Django's cache clients.
        self._task = Context().run(asyncio.create_task, self._run())
        runners = self._transport.session.runners
        runners[self._task] = self.stop
        self._task.add_done_callback(runners.pop)
        return self._task

    async def _join(self) -> None:
        assert self._task
        try:
            await asyncio.shield(self._task)
        except asyncio.CancelledError:
            self.stop(0)
            await asyncio.gather(self._task, return_exceptions=True)
            raise

    def _notify(self, _: object = None) -> None:
        """Makes every `_until` call evaluate its arguments again."""
        while self._waiters:
            _wake(self._waiters.pop())

    async def _until(
        self, condition: Callable[[], object], deadline: Callable[[], float] = lambda: math.inf
    ) -> None:
        """Waits until the condition is true, or until the deadline on the monotonic clock."""
        while not condition() and (remaining := deadline() - time.monotonic()) > 0:
            loop = asyncio.get_running_loop()
            self._waiters.add(waiter := loop.create_future())
            timer = None if remaining == math.inf else loop.call_later(remaining, _wake, waiter)
            try:
                await waiter
            finally:
                self._waiters.discard(waiter)
                if timer:
                    timer.cancel()

    def _stop_deadline(self) -> float:
        return math.inf if self._stop_at is None else self._stop_at


def _wake(waiter: asyncio.Future[None]) -> None:
    if not waiter.done():
        waiter.set_result(None)


def _log_failure(task: asyncio.Task[None]) -> None:
    if not task.cancelled() and (error := task.exception()):
        logger.error("a background worker or election stopped: %s", error, exc_info=error)


_foreground: list[AsyncRunner] = []
_replaced_handlers: dict[int, Any] = {}


@contextmanager
def stop_on_signals(runner: AsyncRunner) -> Iterator[None]:
    """Lets SIGTERM and SIGINT stop the runner, unless a server such as uvicorn manages the signals."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    _foreground.append(runner)
    try:
        if signal.getsignal(signal.SIGTERM) == signal.SIG_DFL:
            for number in (signal.SIGTERM, signal.SIGINT):
                _replaced_handlers[number] = signal.signal(number, _on_signal)
        yield
    finally:
        _foreground.remove(runner)
        if not _foreground:
            _restore_signals()


def _on_signal(*_: object) -> None:
    if all(runner.is_stopping for runner in _foreground):
        _restore_signals()  # The next signal ends the process even if a handler blocks the event loop.
    for runner in _foreground:
        runner.stop(0 if runner.is_stopping else None)


def _restore_signals() -> None:
    while _replaced_handlers:
        number, handler = _replaced_handlers.popitem()
        if signal.getsignal(number) is _on_signal:
            signal.signal(number, handler)


if hasattr(os, "register_at_fork"):
    # A process that a job handler forks must still terminate on SIGTERM.
    os.register_at_fork(after_in_child=_restore_signals)
