"""Distributed locks and leader election."""

import asyncio
import math
import sys
import time
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, ExitStack, suppress
from dataclasses import replace
from typing import TypedDict

from typing_extensions import Unpack

from ._codec import decode, milliseconds, seconds
from ._lease import (
    FRESH_FRACTION,
    LONG_POLL_SECONDS_MAX,
    RENEW_FRACTION,
    RETRY_FRACTION,
    HeldLock,
    Lease,
    default_owner,
    lease_policy,
)
from ._options import check_names
from ._request import Policy, backoff, is_transient, path
from ._runner import AsyncRunner, logger
from ._scopes import async_scope
from ._services import Service
from ._transport import Transport
from .errors import ConflictError, LockLostError, LockTimeoutError, MillraceError, UnavailableError
from .models import Lock
from .settings import Duration

RELEASE_WAIT_SECONDS = 3
# Longer than one poll, so that the broker keeps the waiter's position for the next poll.
WAIT_SECONDS_MAX = 60

AsyncLeader = Callable[[HeldLock], Awaitable[object]]


class LockOptions(TypedDict, total=False):
    ttl: Duration
    """The duration of the lease, in seconds. Default: 30."""
    owner: str
    """A name for the holder. Default: the host name and process ID."""
    data: str
    """Text that other clients can read with `locks.get`, such as a leader's address."""
    limit: int
    """The maximum number of holders, for a semaphore. Default: 1."""
    delay: Duration
    """How long the lock stays unavailable after its lease expires, in seconds. Default: 0."""


class Acquisition:
    """One acquisition of a lock. Always call `release`, also if `acquire` failed or was cancelled."""

    def __init__(
        self,
        transport: Transport,
        name: str,
        *,
        ttl: Duration = 30,
        owner: str = "",
        data: str = "",
        limit: int = 1,
        delay: Duration = 0,
    ) -> None:
        self._transport = transport
        self._name = name
        self._path = path("/v1/locks/{}", name)
        self._ttl = seconds(ttl)
        self._body = {
            "request_id": str(uuid.uuid4()),
            "owner": owner or default_owner(),
            "data": data,
            "limit": limit,
            "ttl_ms": milliseconds(ttl),
            "delay_ms": max(milliseconds(delay), 0),
        }
        self._token: int | None = None
        self._request: asyncio.Task[None] | None = None
        self._has_reached_broker = False
        self._cleanup = ExitStack()

    async def acquire(
        self, timeout: Duration | None, on_lost: Callable[[], object] = lambda: None
    ) -> HeldLock:
        deadline = time.monotonic() + seconds(timeout)
        for delay in backoff(0.25):
            sent_at = time.monotonic()
            try:
                await self._request_lock(deadline)
                if self._token is not None and time.monotonic() - sent_at > self._ttl * RENEW_FRACTION:
                    sent_at = await self._confirm()
            except MillraceError as error:
                if not (self._has_reached_broker and is_transient(error)) or time.monotonic() >= deadline:
                    raise
                # The next request has the same ID, so it receives a grant that was not confirmed.
                self._token = None
            if self._token is not None:
                return self._hold(self._token, Lease(self._ttl, sent_at, on_lost))
            if time.monotonic() >= deadline:
                break
            await asyncio.sleep(delay)
        raise LockTimeoutError(
            f"lock {self._name} was still held after {seconds(timeout)} s", 409, "lock-held"
        )

    def _hold(self, token: int, lease: Lease) -> HeldLock:
        leases = self._transport.session.lock_leases
        leases.add(lease)
        self._cleanup.callback(leases.remove, lease)
        self._cleanup.callback(lease.close)
        self._cleanup.callback(asyncio.create_task(self._keep_renewed(lease)).cancel)
        return HeldLock(self._name, token, lease)

    async def _request_lock(self, deadline: float) -> None:
        # The idempotency key recovers a lost response. After a cancellation, `release` awaits the request.
        self._request = self._transport.session.spawn(self._put(Policy()))
        await asyncio.wait([self._request])
        if self._request.cancelled():
            raise MillraceError("the client was closed during the request")
        self._request.result()
        self._has_reached_broker = True
        # Long polls have no key, so that the broker withdraws them if this process is interrupted or killed.
        with suppress(UnavailableError):
            while self._token is None and (remaining := deadline - time.monotonic()) > 0:
                wait = min(remaining, LONG_POLL_SECONDS_MAX)
                await self._put(Policy("if-unsent", "leases", retry_timeout=0, wait=wait), remaining)

    async def _put(self, policy: Policy, remaining: float = 0) -> None:
        body = {**self._body, "wait_ms": math.ceil(min(remaining, WAIT_SECONDS_MAX) * 1000)}
        policy = replace(policy, required_field="token")
        try:
            self._token = (await self._transport.call("PUT", self._path, body, policy))["token"]
        except ConflictError as error:
            if error.type not in ("lock-held", "idempotency-key-response-lost"):
                raise

    async def _confirm(self) -> float:
        """Renews a lease whose start is unknown, and returns its new start. Drops the token if it expired."""
        while True:
            sent_at = time.monotonic()
            try:
                await self._renew(replace(lease_policy(self._ttl, "token"), retry_timeout=None))
            except LockLostError:
                self._token = None
            if self._token is None or time.monotonic() - sent_at < self._ttl * FRESH_FRACTION:
                return sent_at

    async def _renew(self, policy: Policy) -> None:
        await self._transport.call("POST", f"{self._path}/renew", {"token": self._token}, policy)

    async def _keep_renewed(self, lease: Lease) -> None:
        while not lease.is_lost:
            await asyncio.sleep(lease.renew_at - time.monotonic())
            sent_at = time.monotonic()
            try:
                await self._renew(lease_policy(self._ttl, "token"))
                lease.renewed(sent_at)
            except MillraceError as error:
                if not is_transient(error):
                    lease.lose(error.detail)
                await asyncio.sleep(min(self._ttl * RETRY_FRACTION, 1))

    async def release(self) -> bool:
        """Releases the lock. Returns False if the broker responded that it was already lost.

        If the broker is slow or the caller is cancelled, the release continues in the background.
        """
        self._cleanup.close()
        task = self._transport.session.spawn(self._delete())
        await asyncio.wait([task], timeout=RELEASE_WAIT_SECONDS)
        return not task.done() or task.cancelled() or task.result()

    async def _delete(self) -> bool:
        if self._request:
            await asyncio.wait([self._request])
        if self._token is not None:
            policy = Policy(lane="leases", attempt_timeout=RELEASE_WAIT_SECONDS / 2)
            try:
                await self._transport.call("DELETE", f"{self._path}?token={self._token}", policy=policy)
            except LockLostError:
                return False
            except MillraceError as error:
                logger.warning("failed to release lock %s, so it will expire: %s", self._name, error)
        return True


def lost_before_release(name: str) -> LockLostError:
    return LockLostError(f"lock {name} was lost: the broker had already ended the lease", 409, "lock-lost")


def _cancellation_count(task: asyncio.Task[object]) -> int:
    if sys.version_info >= (3, 11):
        return task.cancelling()
    return 0


class AsyncLocks(Service):
    """Distributed locks with leases and fencing tokens. Locks are not reentrant."""

    @async_scope
    async def acquire(
        self, name: str, *, timeout: Duration | None = None, **options: Unpack[LockOptions]
    ) -> AsyncIterator[HeldLock]:
        """Waits for a lock, renews it during an `async with` block, and then releases it.

        Raises `LockTimeoutError` after `timeout` seconds (default: no limit). If the lock is lost, the block
        is cancelled and raises `LockLostError`.
        """
        task = asyncio.current_task()
        assert task
        was_interrupted = False

        def interrupt() -> None:
            nonlocal was_interrupted
            was_interrupted = task.cancel()

        earlier_cancellations = _cancellation_count(task)
        acquisition = Acquisition(self._transport, name, **options)
        try:
            lock = await acquisition.acquire(timeout, interrupt)
            try:
                yield lock
            except asyncio.CancelledError:
                # As in asyncio.timeout, a cancellation from outside takes precedence over ours.
                if not was_interrupted or _cancellation_count(task) > earlier_cancellations + 1:
                    raise
            except Exception:
                lock.check()
                raise
            lock.check()
        finally:
            if sys.version_info >= (3, 11) and was_interrupted:
                task.uncancel()
            was_held = await acquisition.release()
        if not was_held:
            raise lost_before_release(name)

    @async_scope
    async def try_acquire(self, name: str, **options: Unpack[LockOptions]) -> AsyncIterator[HeldLock | None]:
        """Like `acquire`, but does not wait: if another client holds the lock, the block receives None."""
        async with AsyncExitStack() as stack:
            lock = None
            with suppress(LockTimeoutError):
                lock = await stack.enter_async_context(self.acquire(name, timeout=0, **options))
            yield lock

    def elect(self, name: str, lead: AsyncLeader, **options: Unpack[LockOptions]) -> "AsyncElection":
        """Creates a leader election. Start it with `run` or `async with`.

        `lead` runs while this process holds the lock. If the lock is lost, `lead` is cancelled and the
        process becomes a candidate again. The election ends when `lead` ends, or after `stop`.
        """
        check_names(options, LockOptions)
        return AsyncElection(self, name, lead, options)

    async def get(self, name: str) -> Lock:
        """Returns the holders of a lock, which are none if it is free."""
        return decode(Lock, await self._call("GET", path("/v1/locks/{}", name)))

    def list(self, *, prefix: str | None = None) -> AsyncIterator[Lock]:
        """Iterates over the locks that are held."""
        return self._transport.paginate(Lock, "locks", "/v1/locks", prefix=prefix)


class AsyncElection(AsyncRunner):
    """A candidate in a leader election. Create it with `locks.elect`."""

    def __init__(self, locks: AsyncLocks, name: str, lead: AsyncLeader, options: LockOptions) -> None:
        super().__init__(locks._transport, stop_timeout=0)
        self._locks = locks
        self._name = name
        self._lead = lead
        self._options = options
        self._lock: HeldLock | None = None

    async def _run(self) -> None:
        campaign = asyncio.create_task(self._campaign())
        campaign.add_done_callback(self._notify)
        try:
            await self._until(
                lambda: campaign.done() or (self.is_stopping and not self._lock), self._stop_deadline
            )
        finally:
            if self._lock:
                self._lock._lease.cancel("the election was stopped")
            else:
                campaign.cancel()
            await asyncio.wait([campaign])
        if not campaign.cancelled():
            campaign.result()

    async def _campaign(self) -> None:
        delays = backoff()
        while not self.is_stopping:
            try:
                async with self._locks.acquire(self._name, **self._options) as self._lock:
                    await self._lead(self._lock)
                return
            except MillraceError as error:
                # An outage in a call that `lead` made is the leader's own error.
                if not (isinstance(error, LockLostError) if self._lock else is_transient(error)):
                    raise
                if not self.is_stopping:
                    logger.warning("election %s was interrupted; campaigning again: %s", self._name, error)
            self._lock = None
            self._notify()
            await asyncio.sleep(next(delays))
