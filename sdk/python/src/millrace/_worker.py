"""The worker loop."""

import asyncio
import math
import time
import traceback
import uuid
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from ._codec import BODY_BYTES_MAX, PAYLOAD_BYTES_MAX, JsonObject, decode, encode, milliseconds, parse
from ._lease import (
    FRESH_FRACTION,
    LONG_POLL_SECONDS_MAX,
    RETRY_FRACTION,
    Lease,
    LeasedJob,
    default_owner,
    lease_policy,
)
from ._request import backoff, is_transient, path
from ._runner import AsyncRunner, logger
from ._transport import Transport
from .errors import InvalidRequestError, MillraceError, NonRetryableError

BATCH_JOBS_MAX = 1000
ERROR_LENGTH_MAX = 4000
# After the stop timeout: the time for cancelled handlers to end, and then for the last reports.
CANCEL_SECONDS = 1
FLUSH_SECONDS = 6

AsyncHandler = Callable[[LeasedJob], Awaitable[object]]


class _Attempt:
    """A leased job. It occupies a slot until its handler has ended and its outcome is reported."""

    def __init__(self, body: JsonObject, duration: float, sent_at: float) -> None:
        self.task: asyncio.Task[None] | None = None
        self.lease = Lease(duration, sent_at, lambda: self.task and self.task.cancel())
        self.job = decode(LeasedJob, {**body, "_lease": self.lease})
        self.outcome: JsonObject | None = None

    def report(self) -> JsonObject:
        return {"id": self.job.id, "token": self.job.token, **(self.outcome or {"action": "renew"})}

    async def run(self, handler: AsyncHandler) -> None:
        """Runs the handler. Cancelled work gets no outcome, because it may have returned early."""
        try:
            result = encode(await handler(self.job), "result", PAYLOAD_BYTES_MAX)
            if not self.lease.reason:
                # The copy protects the report from later changes to the returned object.
                self.outcome = {"action": "complete", "result": parse(result)}
        except (KeyboardInterrupt, GeneratorExit):
            raise
        except BaseException as error:
            if not self.lease.reason:
                self.fail(error)

    def fail(self, error: BaseException) -> None:
        logger.warning("attempt %d of job %s failed", self.job.attempt, self.job.id, exc_info=error)
        self.outcome = {
            "action": "fail",
            "error": "".join(traceback.format_exception_only(error)).strip()[:ERROR_LENGTH_MAX],
            "retryable": not isinstance(error, NonRetryableError),
        }


class AsyncWorker(AsyncRunner):
    """Runs a queue's jobs as asyncio tasks. Create it with `jobs.worker`."""

    def __init__(
        self,
        transport: Transport,
        queue: str,
        handler: AsyncHandler,
        concurrency: int,
        lease: float,
        stop_timeout: float,
        owner: str | None,
    ) -> None:
        if concurrency < 1 or lease < 1:
            raise InvalidRequestError(f"concurrency ({concurrency}) and lease ({lease} s) must be at least 1")
        super().__init__(transport, stop_timeout)
        self._queue = queue
        self._path = path("/v1/queues/{}", queue)
        self._handler = handler
        self._concurrency = concurrency
        self._lease = lease
        self._owner = owner
        self._attempts: set[_Attempt] = set()
        self._handlers: set[asyncio.Task[None]] = set()
        self._unresolved_take: JsonObject | None = None
        self._is_connected = True
        self._error: BaseException | None = None

    async def _run(self) -> None:
        taker = self._start_loop(self._take_jobs())
        reporter = self._start_loop(self._report_jobs())
        cleanup = self._start_loop(self._stop_taking(taker))
        try:
            await self._until(lambda: cleanup.done() and not self._attempts, self._stop_deadline)
            await self._cancel_handlers()
            deadline = time.monotonic() + FLUSH_SECONDS
            await self._until(
                lambda: reporter.done() or (cleanup.done() and not self._attempts), lambda: deadline
            )
        finally:
            for attempt in self._attempts:
                attempt.lease.lose("the worker stopped")
            for task in (taker, reporter, cleanup):
                task.cancel()
        if self._error:
            raise self._error

    def _start_loop(self, loop: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        def on_done(task: asyncio.Task[None]) -> None:
            if not task.cancelled() and (error := task.exception()):
                self._error = self._error or error
                self.stop(0)
            self._notify()

        task = asyncio.create_task(loop)
        task.add_done_callback(on_done)
        return task

    async def _cancel_handlers(self) -> None:
        for attempt in self._attempts:
            attempt.lease.cancel("the worker is stopping")
        deadline = time.monotonic() + CANCEL_SECONDS
        await self._until(lambda: all(attempt.outcome for attempt in self._attempts), lambda: deadline)
        for attempt in list(self._attempts):
            self._end(attempt)

    async def _take_jobs(self) -> None:
        """Long-polls for jobs to fill the free slots."""
        # A lease counts from when the request was sent, so the wait must be a small part of the lease.
        wait = min(self._lease / 4, LONG_POLL_SECONDS_MAX)
        while True:
            await self._until(lambda: len(self._attempts) < self._concurrency and not self.is_stopping)
            self._unresolved_take = self._take_request(uuid.uuid4(), self._concurrency - len(self._attempts))
            await self._resolve_take(wait)

    async def _stop_taking(self, taker: asyncio.Task[None]) -> None:
        """Ends the long poll on a stop. Repeats its request, to release jobs that it may have leased."""
        await self._until(lambda: self.is_stopping)
        taker.cancel()
        if self._unresolved_take and self._is_connected and not self._error:
            await self._resolve_take(wait=0)

    async def _resolve_take(self, wait: float) -> None:
        assert self._unresolved_take
        request = {**self._unresolved_take, "wait_ms": milliseconds(wait)}
        for delay in backoff(min(self._lease * RETRY_FRACTION, 1)):
            sent_at = time.monotonic()
            if response := await self._try_send("take", request, wait):
                self._unresolved_take = None
                self._start_jobs(response["jobs"], sent_at)
            if response or self.is_stopping:
                return
            await asyncio.sleep(delay)

    async def _report_jobs(self) -> None:
        """Sends outcomes and renewals, one request at a time."""
        while True:
            await self._until(
                lambda: any(attempt.outcome for attempt in self._attempts),
                lambda: min((attempt.lease.renew_at for attempt in self._attempts), default=math.inf),
            )
            request_id, may_take = uuid.uuid4(), not self.is_stopping
            for delay in backoff(min(self._lease * RETRY_FRACTION, 1)):
                if await self._try_report(request_id, may_take):
                    break
                await asyncio.sleep(delay)

    async def _try_report(self, request_id: uuid.UUID, may_take: bool) -> bool:
        """Sends the due reports, and takes one job for each slot that they free."""
        reports = self._due_reports()
        if not reports:
            return True
        request: JsonObject = {"reports": list(reports.values())}
        if may_take and (freed := sum(attempt.outcome is not None for attempt in reports)):
            request["take"] = self._take_request(request_id, freed)
        sent_at = time.monotonic()
        if not (response := await self._try_send("reports", request)):
            return False
        for (attempt, report), result in zip(reports.items(), response["results"], strict=True):
            self._apply_status(attempt, report["action"], result["status"], sent_at)
        self._start_jobs(response["jobs"], sent_at)
        return True

    def _due_reports(self) -> dict[_Attempt, JsonObject]:
        """Returns the most urgent reports that fit in a request. Includes renewals that are nearly due."""
        soon = time.monotonic() + self._lease * RETRY_FRACTION
        due = [attempt for attempt in self._attempts if attempt.outcome or attempt.lease.renew_at <= soon]
        reports, size = {}, 0
        for attempt in sorted(due, key=lambda attempt: attempt.lease.renew_at)[:BATCH_JOBS_MAX]:
            reports[attempt] = attempt.report()
            size += len(encode(reports[attempt], "report", BODY_BYTES_MAX))
            if size > BODY_BYTES_MAX / 2:
                break
        return reports

    def _apply_status(self, attempt: _Attempt, action: str, status: str, sent_at: float) -> None:
        if status == "result-too-large":
            attempt.fail(InvalidRequestError("the result is too large or too deeply nested"))
        elif action != "renew":
            self._free_slot(attempt, is_lost=status == "lease-lost")
        elif status == "lease-lost":
            attempt.lease.lose("the broker rejected the renewal")
        else:
            attempt.lease.renewed(sent_at)
            if status == "stopping":
                attempt.lease.cancel("the job was cancelled")

    def _start_jobs(self, jobs: list[JsonObject], sent_at: float) -> None:
        for body in jobs:
            self._start_job(_Attempt(body, self._lease, sent_at))
        self._notify()

    def _start_job(self, attempt: _Attempt) -> None:
        self._attempts.add(attempt)
        if self.is_stopping or len(self._handlers) >= self._concurrency:
            self._end(attempt)
        else:
            attempt.task = asyncio.create_task(attempt.run(self._handler))
            self._handlers.add(attempt.task)
            attempt.task.add_done_callback(self._handlers.remove)
            attempt.task.add_done_callback(lambda _: self._end(attempt))

    def _end(self, attempt: _Attempt) -> None:
        """Releases a job that has no outcome. A lost lease expires instead, which counts as an attempt."""
        if attempt.outcome is None:
            if attempt.lease.is_lost:
                self._free_slot(attempt, is_lost=True)
            else:
                attempt.outcome = {"action": "release"}
        self._notify()

    def _free_slot(self, attempt: _Attempt, is_lost: bool) -> None:
        if is_lost:
            logger.warning("the lease on job %s was lost, so its outcome was discarded", attempt.job.id)
        attempt.lease.close()
        self._attempts.discard(attempt)

    def _take_request(self, request_id: uuid.UUID, slots: int) -> JsonObject:
        return {
            "request_id": str(request_id),
            "owner": self._owner or default_owner(),
            "lease_ms": milliseconds(self._lease),
            "max_jobs": min(slots, BATCH_JOBS_MAX),
        }

    async def _try_send(self, route: str, request: JsonObject, wait: float = 0) -> JsonObject | None:
        """Makes one attempt. Returns None if the caller must repeat the request with the same request ID."""
        sent_at = time.monotonic()
        try:
            response = await self._transport.call(
                "POST", f"{self._path}/{route}", request, lease_policy(self._lease, wait)
            )
        except MillraceError as error:
            if not is_transient(error):
                raise
            if self._is_connected:
                logger.warning(
                    "a request of the worker for queue %s failed; retrying: %s", self._queue, error
                )
            self._is_connected = False
            return None
        self._is_connected = True
        # If the process was paused, the leases in the response are too old to start work on.
        return response if time.monotonic() - sent_at < self._lease * FRESH_FRACTION else None
