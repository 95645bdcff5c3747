"""How the synchronous client runs coroutines: in the calling thread, or in a background loop (ADR 130)."""

import asyncio
import inspect
import os
import queue
import selectors
import socket
import sys
import threading
import time
from collections import defaultdict
from collections.abc import Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, nullcontext, suppress
from contextvars import ContextVar, copy_context
from functools import partial
from types import FrameType
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")
Handle = TypeVar("Handle")


class _DaemonPool(ThreadPoolExecutor):
    """Threads for handlers and DNS. Unlike the standard pool, a stuck handler cannot prevent an exit."""

    def __init__(self) -> None:
        super().__init__()
        self._calls: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self._idle = threading.Semaphore(0)

    def submit(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        if not self._idle.acquire(blocking=False):
            threading.Thread(target=self._serve, name="millrace-handler", daemon=True).start()
        future: Future[T] = Future()
        future.set_running_or_notify_cancel()
        self._calls.put((future, partial(function, *args, **kwargs)))
        return future

    def _serve(self) -> None:
        for future, call in iter(self._calls.get, None):
            try:
                future.set_result(call())
            except StopIteration:  # An asyncio future cannot hold this error.
                future.set_exception(RuntimeError("the handler raised StopIteration"))
            except BaseException as error:
                future.set_exception(error)
            self._idle.release()


class LentThread(_DaemonPool):
    """An executor that starts no thread. Its work runs in the thread that calls `serve`."""

    def __init__(self) -> None:
        super().__init__()
        self._idle = threading.Semaphore(sys.maxsize)

    def serve(self) -> None:
        self._serve()

    def give_back(self) -> None:
        """Makes `serve` return."""
        self._calls.put(None)


def process_key() -> object:
    """Changes after a fork, and when gevent patches the process. Older sockets and locks are then unsafe."""
    return os.getpid(), socket.socket


# All are keyed by `process_key`. A forked child must keep its parent's loop referenced: finalizers would
# unregister the parent's sockets from the epoll instance that they share.
_loops: dict[object, asyncio.AbstractEventLoop] = {}
_start_locks: dict[object, threading.Lock] = {}
_pools: dict[object, _DaemonPool] = defaultdict(_DaemonPool)

_handles_by_thread: dict[int, object] = {}

is_inline = ContextVar("millrace_is_inline", default=False)
"""True while `block_on` runs a coroutine, which must then block instead of awaiting an event loop."""


def block_on(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in the calling thread, without an event loop.

    The coroutine may await requests, `sleep` and `gather`. For tasks and timers, use `block_on_loop`.
    """
    token = is_inline.set(True)
    try:
        coroutine.send(None)
    except StopIteration as end:
        result: T = end.value
        return result
    finally:
        is_inline.reset(token)
        coroutine.close()
    raise RuntimeError("the coroutine needs an event loop: use block_on_loop")


async def sleep(delay: float) -> None:
    """Like `asyncio.sleep`, but also works in `block_on`."""
    if is_inline.get():
        time.sleep(max(delay, 0))
    else:
        await asyncio.sleep(delay)


async def gather(calls: Iterable[Awaitable[T]]) -> list[T]:
    """Like `asyncio.gather`. In `block_on`, the calls run one after the other."""
    return [await call for call in calls] if is_inline.get() else await asyncio.gather(*calls)


def start_thread(work: Callable[[], T], wait: float = 0) -> Future[T]:
    """Runs work in a thread that ends with it, and waits up to `wait` seconds for that."""
    future: Future[T] = Future()

    def run() -> None:
        try:
            future.set_result(work())
        except Exception as error:
            future.set_exception(error)

    thread = threading.Thread(target=run, name="millrace", daemon=True)
    thread.start()
    thread.join(wait)
    return future


def has_background_loop() -> bool:
    return process_key() in _loops


def _background_loop() -> asyncio.AbstractEventLoop:
    process = process_key()
    with _start_locks.setdefault(process, threading.Lock()):
        if process not in _loops:
            created: Future[asyncio.AbstractEventLoop] = Future()
            start_thread(partial(_run_forever, created))
            _loops[process] = created.result()
        return _loops[process]


def _selector_of(process: int) -> selectors.BaseSelector:
    """Unlike a thread, a greenlet survives a fork. This selector halts the child's copy of the loop."""

    class Selector(selectors.DefaultSelector):  # Not a global class, because gevent replaces its base.
        def select(self, timeout: float | None = None) -> list[Any]:
            events = super().select(timeout)
            if os.getpid() != process:
                threading.Event().wait()
            return events

    return Selector()


def _run_forever(created: Future[asyncio.AbstractEventLoop]) -> None:
    try:
        # gevent's selector works only in the native thread that created it.
        loop = asyncio.SelectorEventLoop(_selector_of(os.getpid()))
    except OSError as error:
        return created.set_exception(error)
    loop.set_default_executor(_pools[process_key()])
    created.set_result(loop)
    if (greenlet := sys.modules.get("greenlet")) and (own := greenlet.getcurrent()).parent:
        # gevent has made this thread a greenlet, but asyncio has one running loop for each native thread.
        # If other greenlets saw ours, Django would reject their queries.
        def on_switch(event: str, greenlets: tuple[object, object]) -> None:
            if own in greenlets:
                asyncio._set_running_loop(loop if greenlets[1] is own else None)
            if previous:
                previous(event, greenlets)

        previous = greenlet.settrace(on_switch)
    while True:
        # asyncio stops the loop if a task raises one of these. The task's caller still receives the error.
        with suppress(SystemExit, KeyboardInterrupt):
            loop.run_forever()


def block_on_loop(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine in the background loop and waits for it. Ctrl-C cancels the coroutine."""
    context = copy_context()
    context.run(is_inline.set, False)  # A signal handler can call this during `block_on`.
    future = context.run(asyncio.run_coroutine_threadsafe, coroutine, _background_loop())
    try:
        # An unbounded wait misses signals on Windows, and those that the kernel delivers to another thread.
        while not wait([future], timeout=0.5).done and not future.cancelled():
            pass
        return future.result()
    finally:
        future.cancel()


def in_thread(
    work: Callable[[Handle], object],
    scope: Callable[[], AbstractContextManager[None]] = nullcontext,
    executor: ThreadPoolExecutor | None = None,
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
        threads = executor or _pools[process_key()]
        future = asyncio.wrap_future(threads.submit(copy_context().run, call, handle))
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
