"""Calls from threads into the background event loop of the synchronous client, and back."""

import asyncio
import inspect
import os
import sys
import threading
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, nullcontext, suppress
from contextvars import copy_context
from functools import partial
from queue import SimpleQueue
from types import FrameType
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")
Handle = TypeVar("Handle")


class _DaemonPool(ThreadPoolExecutor):
    """Threads for handlers and DNS. Unlike the standard pool, a stuck handler cannot prevent an exit."""

    def __init__(self) -> None:
        super().__init__()
        self._calls: SimpleQueue[tuple[Future[Any], Callable[[], object]]] = SimpleQueue()
        self._idle = threading.Semaphore(0)

    def submit(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._serve, name="millrace-handler", daemon=True).start()
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        self._calls.put((future, partial(function, *args, **kwargs)))
        return future

    def _serve(self) -> None:
        while True:
            future, call = self._calls.get()
            try:
                future.set_result(call())
            except StopIteration:  # An asyncio future cannot hold this error.
                future.set_exception(RuntimeError("the handler raised StopIteration"))
            except BaseException as error:
                future.set_exception(error)
            self._idle.release()


# All are keyed by process ID. A forked child must not use its parent's objects, and must keep the loop
# referenced: finalizers would unregister the parent's sockets from the epoll instance that they share.
_loops: dict[int, asyncio.AbstractEventLoop] = {}
_start_locks: dict[int, threading.Lock] = {}
_pools: dict[int, _DaemonPool] = defaultdict(_DaemonPool)

_handles_by_thread: dict[int, object] = {}


def _background_loop() -> asyncio.AbstractEventLoop:
    process = os.getpid()
    with _start_locks.setdefault(process, threading.Lock()):
        if process not in _loops:
            loop = asyncio.new_event_loop()
            loop.set_default_executor(_pools[process])
            threading.Thread(target=_run_forever, args=[loop], name="millrace", daemon=True).start()
            _loops[process] = loop
        return _loops[process]


def _run_forever(loop: asyncio.AbstractEventLoop) -> None:
    while True:
        # asyncio stops the loop if a task raises one of these. The task's caller still receives the error.
        with suppress(SystemExit, KeyboardInterrupt):
            loop.run_forever()


def block_on(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in the background loop and waits for it. Ctrl-C cancels the coroutine."""
    future = asyncio.run_coroutine_threadsafe(coroutine, _background_loop())
    try:
        # An unbounded wait misses signals on Windows, and those that the kernel delivers to another thread.
        while not wait([future], timeout=0.5).done and not future.cancelled():
            pass
        return future.result()
    finally:
        future.cancel()


def in_thread(
    work: Callable[[Handle], object], scope: Callable[[], AbstractContextManager[None]] = nullcontext
) -> Callable[[Handle], Awaitable[object]]:
    """Adapts blocking work to asyncio. A thread cannot be interrupted, so a cancellation waits for it."""
    if inspect.iscoroutinefunction(work):
        raise TypeError("Millrace cannot run an async function: use AsyncMillrace")

    def call(handle: Handle) -> object:
        _handles_by_thread[threading.get_ident()] = handle
        try:
            with scope():
                return work(handle)
        finally:
            del _handles_by_thread[threading.get_ident()]

    async def run(handle: Handle) -> object:
        future = asyncio.wrap_future(_pools[os.getpid()].submit(copy_context().run, call, handle))
        try:
            await asyncio.wait([future])
        except asyncio.CancelledError:
            await asyncio.gather(future, return_exceptions=True)
            raise
        return future.result()

    return run


def frame_working_on(handle: object) -> FrameType | None:
    """Returns the current frame of the thread in which `in_thread` runs work for a handle, if any."""
    for thread, candidate in _handles_by_thread.copy().items():
        if candidate is handle:
            return sys._current_frames().get(thread)
    return None
