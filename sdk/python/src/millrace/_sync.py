"""The blocking form of each service. Signatures and docstrings come from the asyncio form."""

import os
import warnings
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, suppress
from functools import wraps
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from typing_extensions import Self, Unpack

from ._bridge import block_on, block_on_loop, in_thread
from ._django import connection_scope
from ._job import LeasedJob
from ._lease import HeldLock
from ._locks import Acquisition, AsyncLocks, LockOptions, lost_before_release
from ._options import WorkerOptions
from ._runner import AsyncRunner, stop_on_signals
from ._scopes import scope
from ._services import (
    AsyncCounters,
    AsyncJobs,
    AsyncLimits,
    AsyncQueues,
    AsyncRecords,
    AsyncSchedules,
    AsyncWebhooks,
)
from ._worker import AsyncWorker, wrap_handlers
from .errors import LockTimeoutError
from .settings import Duration

P = ParamSpec("P")
T = TypeVar("T")
Inner = TypeVar("Inner")
Handler = Callable[[LeasedJob], object]
FenceableInner = TypeVar("FenceableInner", AsyncCounters, AsyncJobs)


class _Blocking(Generic[Inner]):
    def __init__(self, inner: Inner) -> None:
        self._inner = inner


class _Fenceable(_Blocking[FenceableInner]):
    def fenced_by(self, lock: HeldLock) -> Self:
        """Returns these calls with a lock's fencing token. A change raises `ConflictError` if it is stale."""
        return type(self)(self._inner.fenced_by(lock))


def _blocking(
    method: Callable[Concatenate[Inner, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[_Blocking[Inner], P], T]:
    @wraps(method)
    def call(self: _Blocking[Inner], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return block_on(method(self._inner, *args, **kwargs))

    return call


def _iterating(
    method: Callable[Concatenate[Inner, P], AsyncIterator[T]],
) -> Callable[Concatenate[_Blocking[Inner], P], Iterator[T]]:
    async def next_item(items: AsyncIterator[T]) -> T | None:
        return await anext(items, None)

    @wraps(method)
    def iterate(self: _Blocking[Inner], /, *args: P.args, **kwargs: P.kwargs) -> Iterator[T]:
        items = method(self._inner, *args, **kwargs)
        return iter(lambda: block_on(next_item(items)), None)

    return iterate


class _LockScope(Generic[T]):
    """Detects calls in the style of `threading.Lock.acquire`, which would silently hold no lock."""

    _MISUSE = "the lock was not acquired: call acquire or try_acquire in a `with` statement"

    def __init__(self, scope: AbstractContextManager[T]) -> None:
        self._scope = scope
        self._was_used = False

    def __enter__(self) -> T:
        self._was_used = True
        return self._scope.__enter__()

    def __exit__(self, *details: Any) -> None:
        self._scope.__exit__(*details)

    def __bool__(self) -> bool:
        self._was_used = True
        raise TypeError(self._MISUSE)

    def __del__(self) -> None:
        if not self._was_used:
            warnings.warn(self._MISUSE, RuntimeWarning, stacklevel=2)


def _lock_scope(method: Callable[P, Iterator[T]]) -> Callable[P, _LockScope[T]]:
    @wraps(method)
    def call(*args: P.args, **kwargs: P.kwargs) -> _LockScope[T]:
        return _LockScope(scope(method)(*args, **kwargs))

    return call


class _Runner(_Blocking[AsyncRunner]):
    def run(self) -> None:
        """Blocks until stopped. Raises errors that a retry cannot fix, such as `AuthenticationError`.

        In the main thread, SIGTERM and Ctrl-C call `stop`, unless your application handles SIGTERM.
        A second signal skips the stop timeout.
        """
        with stop_on_signals(self._inner):
            self._wait(self._inner.run())

    def stop(self, timeout: Duration | None = None) -> None:
        """Starts a graceful stop and returns. You can call it from any thread or signal handler.

        Work is cancelled after `timeout` seconds. Default: a worker's `stop_timeout`; 0 for an election.
        """
        self._inner.stop(timeout)

    def __enter__(self) -> Self:
        self._process = os.getpid()
        block_on_loop(self._inner.__aenter__())
        return self

    def __exit__(self, *_: object) -> None:
        if os.getpid() == self._process:
            self._wait(self._inner.__aexit__())

    def _wait(self, coroutine: Coroutine[Any, Any, None]) -> None:
        try:
            block_on_loop(coroutine)
        except (KeyboardInterrupt, SystemExit):
            block_on_loop(self._inner.__aexit__())  # Releases the leases before the process exits.
            raise


class Worker(_Runner):
    """Runs a queue's jobs in threads. Create it with `jobs.worker`."""


class Election(_Runner):
    """A candidate in a leader election. Create it with `locks.elect`."""


class Limits(_Blocking[AsyncLimits]):
    """Rate limits. A `domain` is a namespace of limits. Default: "default"."""

    set = _blocking(AsyncLimits.set)
    replace = _blocking(AsyncLimits.replace)
    get = _blocking(AsyncLimits.get)
    list = _iterating(AsyncLimits.list)
    delete = _blocking(AsyncLimits.delete)
    partition_by = _blocking(AsyncLimits.partition_by)
    set_override = _blocking(AsyncLimits.set_override)
    list_overrides = _iterating(AsyncLimits.list_overrides)
    delete_override = _blocking(AsyncLimits.delete_override)
    check = _blocking(AsyncLimits.check)
    check_descriptor = _blocking(AsyncLimits.check_descriptor)
    release_descriptor = _blocking(AsyncLimits.release_descriptor)
    release = _blocking(AsyncLimits.release)
    refund = _blocking(AsyncLimits.refund)
    penalty = _blocking(AsyncLimits.penalty)
    block = _blocking(AsyncLimits.block)
    reset = _blocking(AsyncLimits.reset)


class Counters(_Fenceable[AsyncCounters]):
    """Durable signed 64-bit counters."""

    increment = _blocking(AsyncCounters.increment)
    get = _blocking(AsyncCounters.get)
    list = _iterating(AsyncCounters.list)
    reset = _blocking(AsyncCounters.reset)
    delete = _blocking(AsyncCounters.delete)


class Queues(_Blocking[AsyncQueues]):
    """Job queues."""

    set = _blocking(AsyncQueues.set)
    replace = _blocking(AsyncQueues.replace)
    get = _blocking(AsyncQueues.get)
    list = _iterating(AsyncQueues.list)
    delete = _blocking(AsyncQueues.delete)
    pause = _blocking(AsyncQueues.pause)
    resume = _blocking(AsyncQueues.resume)


class Records(_Blocking[AsyncRecords]):
    """Writes records to topics. To consume them, or for high throughput, use a Kafka client."""

    publish = _blocking(AsyncRecords.publish)


class Schedules(_Blocking[AsyncSchedules]):
    """Cron schedules."""

    set = _blocking(AsyncSchedules.set)
    replace = _blocking(AsyncSchedules.replace)
    get = _blocking(AsyncSchedules.get)
    list = _iterating(AsyncSchedules.list)
    delete = _blocking(AsyncSchedules.delete)
    pause = _blocking(AsyncSchedules.pause)
    resume = _blocking(AsyncSchedules.resume)
    trigger = _blocking(AsyncSchedules.trigger)
    runs = _iterating(AsyncSchedules.runs)


class Webhooks(_Blocking[AsyncWebhooks]):
    """Webhooks, which deliver the records of topics over HTTP."""

    send = _blocking(AsyncWebhooks.send)
    set = _blocking(AsyncWebhooks.set)
    replace = _blocking(AsyncWebhooks.replace)
    get = _blocking(AsyncWebhooks.get)
    list = _iterating(AsyncWebhooks.list)
    delete = _blocking(AsyncWebhooks.delete)
    pause = _blocking(AsyncWebhooks.pause)
    resume = _blocking(AsyncWebhooks.resume)
    test = _blocking(AsyncWebhooks.test)
    attempts = _iterating(AsyncWebhooks.attempts)
    replay = _blocking(AsyncWebhooks.replay)
    tenant_attempts = _iterating(AsyncWebhooks.tenant_attempts)
    create_portal_link = _blocking(AsyncWebhooks.create_portal_link)
    revoke_portal_links = _blocking(AsyncWebhooks.revoke_portal_links)


class Jobs(_Fenceable[AsyncJobs]):
    """One-off jobs and the workers that run them."""

    enqueue = _blocking(AsyncJobs.enqueue)
    enqueue_many = _blocking(AsyncJobs.enqueue_many)
    get = _blocking(AsyncJobs.get)
    list = _iterating(AsyncJobs.list)
    errors = _blocking(AsyncJobs.errors)
    retry_many = _blocking(AsyncJobs.retry_many)
    cancel_many = _blocking(AsyncJobs.cancel_many)
    promote_many = _blocking(AsyncJobs.promote_many)
    delete_many = _blocking(AsyncJobs.delete_many)
    cancel = _blocking(AsyncJobs.cancel)
    find = _blocking(AsyncJobs.find)
    cancel_by_deduplication_id = _blocking(AsyncJobs.cancel_by_deduplication_id)
    retry = _blocking(AsyncJobs.retry)
    promote = _blocking(AsyncJobs.promote)
    delete = _blocking(AsyncJobs.delete)
    wait_for = _blocking(AsyncJobs.wait_for)

    def worker(
        self, queue: str, handler: Handler | Mapping[str, Handler], **options: Unpack[WorkerOptions]
    ) -> Worker:
        """Creates a worker for a queue's jobs. Start it with `run` or `with`.

        The handler runs in a thread. It returns the job's result, and an exception fails the attempt.
        A long handler should call `job.check()` regularly. That raises if the job is cancelled or times out,
        its lease is lost, or a stop's timeout ends.
        With a mapping of job names to handlers, the worker takes only those jobs. "" selects unnamed jobs.
        """
        handlers = wrap_handlers(handler, lambda each: in_thread(each, connection_scope))
        return Worker(AsyncWorker(self._inner._transport, queue, handlers, options))


class Locks(_Blocking[AsyncLocks]):
    """Distributed locks with leases and fencing tokens. Locks are not reentrant."""

    get = _blocking(AsyncLocks.get)
    list = _iterating(AsyncLocks.list)

    @_lock_scope
    def acquire(
        self, name: str, *, timeout: Duration | None = None, **options: Unpack[LockOptions]
    ) -> Iterator[HeldLock]:
        """Waits for a lock, renews it during a `with` block, and then releases it.

        Raises `LockTimeoutError` after `timeout` seconds (default: no limit). If the lock is lost,
        `lock.cancelled` is set, and both `lock.check()` and the end of the block raise `LockLostError`.
        """
        acquisition = Acquisition(self._inner._transport, name, **options)
        process = os.getpid()
        try:
            lock = block_on_loop(acquisition.acquire(timeout))
            try:
                yield lock
            except Exception:
                lock.check()
                raise
            lock.check()
        finally:
            # A forked child that leaves the block must not release its parent's lock.
            was_held = os.getpid() != process or block_on_loop(acquisition.release())
        if not was_held:
            raise lost_before_release(name)

    @_lock_scope
    def try_acquire(self, name: str, **options: Unpack[LockOptions]) -> Iterator[HeldLock | None]:
        """Like `acquire`, but does not wait: if another client holds the lock, the block receives None."""
        with ExitStack() as stack:
            lock = None
            with suppress(LockTimeoutError):
                lock = stack.enter_context(self.acquire(name, timeout=0, **options))
            yield lock

    def elect(
        self, name: str, lead: Callable[[HeldLock], object], **options: Unpack[LockOptions]
    ) -> Election:
        """Creates a leader election. Start it with `run` or `with`.

        `lead` runs in a thread while this process holds the lock, and must end when `lock.cancelled` is set.
        If the lock was lost, the process then becomes a candidate again. Otherwise, the election ends.
        """
        return Election(self._inner.elect(name, in_thread(lead), **options))
