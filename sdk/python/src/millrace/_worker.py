"""The worker loop."""

import asyncio
import math
import time
import uuid
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any

from ._attempt import AsyncHandler, Attempt
from ._codec import BODY_BYTES_MAX, JsonObject, encode, milliseconds
from ._failure import failure_of
from ._lease import FRESH_FRACTION, LONG_POLL_SECONDS_MAX, RETRY_FRACTION, default_owner, lease_policy
from ._options import WorkerOptions, check_names
from ._request import backoff, is_transient, path
from ._runner import AsyncRunner, logger
from ._transport import Transport
from .errors import InvalidRequestError, LeaseLostError, MillraceError

BATCH_JOBS_MAX = 1000
# A worker replaces this many hung handlers, or as many as its concurrency if that is larger.
HUNG_HANDLERS_MIN = 10
# After the stop timeout and the end of the handlers: the time for the last reports.
FLUSH_SECONDS = 6


class AsyncWorker(AsyncRunner):
    """Runs a queue's jobs as asyncio tasks. Create it with `jobs.worker`."""

    def __init__(
        self,
        transport: Transport,
        queue: str,
        handler: AsyncHandler,
        options: WorkerOptions,
        prepare: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        check_names(options, WorkerOptions)
        concurrency, lease = options.get("concurrency", 1), options.get("lease", 30)
        if concurrency < 1 or lease < 1:
            raise InvalidRequestError(f"concurrency ({concurrency}) and lease ({lease} s) must be at least 1")
        super().__init__(transport, options.get("stop_timeout", 30))
        self.queue = queue
        self._path = path("/v1/queues/{}", queue)
        self._handler = handler
        self._prepare = prepare
        self._concurrency = concurrency
        self._lease = lease
        self._owner = options.get("owner")
        self._on_error = options.get("on_error") or (lambda error: logger.warning("%s", error))
        self._attempts: set[Attempt] = set()
        self._running: set[Attempt] = set()
        """The attempts whose handlers have not returned, except for the hung ones."""
        self._hung: set[Attempt] = set()
        self._hung_max = max(HUNG_HANDLERS_MIN, concurrency)
        self._unresolved_take: JsonObject | None = None
        self._is_connected = True
        self._error: BaseException | None = None

    @property
    def _slots(self) -> int:
        """The concurrency, less the slots that hung handlers keep."""
        return self._concurrency - max(0, len(self._hung) - self._hung_max)

    async def _run(self) -> None:
        taker = self._start_loop(self._take_jobs())
        reporter = self._start_loop(self._report_jobs())
        cleanup = self._start_loop(self._stop_taking(taker))
        try:
            await self._until(lambda: cleanup.done() and not self._attempts, self._stop_deadline)
            for attempt in self._attempts:
                attempt.interrupt("the worker is stopping", {"action": "release"})
            await self._until(lambda: all(attempt.outcome for attempt in self._attempts))
            deadline = time.monotonic() + FLUSH_SECONDS
            await self._until(
                lambda: reporter.done() or (cleanup.done() and not self._attempts), lambda: deadline
            )
        finally:
            for attempt in self._attempts:
                attempt.lease.lose("the worker stopped")
            for attempt in self._hung | self._running:
                attempt.is_orphaned = True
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

    async def _take_jobs(self) -> None:
        """Long-polls for jobs to fill the free slots."""
        # A lease counts from when the request was sent, so the wait must be a small part of the lease.
        wait = min(self._lease / 4, LONG_POLL_SECONDS_MAX)
        delays = backoff()
        while self._prepare:
            try:
                await self._prepare()
                break
            except MillraceError as error:
                self._on_request_error(error)
                await asyncio.sleep(next(delays))
        while True:
            await self._until(lambda: len(self._attempts) < self._slots and not self.is_stopping)
            self._unresolved_take = self._take_request(uuid.uuid4(), self._slots - len(self._attempts))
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
                lambda: min(
                    (min(each.lease.renew_at, each.progress_at) for each in self._attempts), default=math.inf
                ),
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
        freed = sum(attempt.outcome is not None and not attempt.keeps_slot for attempt in reports)
        if may_take and freed:
            request["take"] = self._take_request(request_id, freed)
        sent_at = time.monotonic()
        if not (response := await self._try_send("reports", request)):
            return False
        for (attempt, report), result in zip(reports.items(), response["results"], strict=True):
            self._apply_status(attempt, report["action"], result["status"], sent_at)
        self._start_jobs(response["jobs"], sent_at)
        return True

    def _due_reports(self) -> dict[Attempt, JsonObject]:
        """Returns the most urgent reports that fit in a request. Includes renewals that are nearly due."""
        now = time.monotonic()
        soon = now + self._lease * RETRY_FRACTION
        due = [
            attempt
            for attempt in self._attempts
            if attempt.outcome or attempt.lease.renew_at <= soon or attempt.progress_at <= now
        ]
        reports, size = {}, 0
        for attempt in sorted(due, key=lambda attempt: attempt.lease.renew_at)[:BATCH_JOBS_MAX]:
            reports[attempt] = attempt.report()
            size += len(encode(reports[attempt], "report", BODY_BYTES_MAX))
            if size > BODY_BYTES_MAX / 2:
                break
        return reports

    def _apply_status(self, attempt: Attempt, action: str, status: str, sent_at: float) -> None:
        if status == "result-too-large":
            attempt.outcome = failure_of(InvalidRequestError("the result is too large or too deeply nested"))
        elif action != "renew":
            if status == "lease-lost" or action == "abandon":
                detail = f"the lease on job {attempt.job.id} was lost, so its outcome was discarded"
                self._report_error(LeaseLostError(detail))
            attempt.lease.close()
            self._attempts.discard(attempt)
        elif status == "lease-lost":
            attempt.lease.lose("the broker rejected the renewal")
        else:
            attempt.renewed(sent_at)
            if status == "stopping":
                reason = "the job was cancelled"
                attempt.interrupt(reason, {"action": "fail", "error": reason, "error_type": "JobCancelled"})

    def _start_jobs(self, jobs: list[JsonObject], sent_at: float) -> None:
        for body in jobs:
            self._start_job(
                Attempt(self._transport, self.queue, body, self._lease, sent_at, self._notify, self._on_hung)
            )
        self._notify()

    def _start_job(self, attempt: Attempt) -> None:
        def on_return(_: object) -> None:
            self._running.discard(attempt)
            self._hung.discard(attempt)
            self._notify()

        self._attempts.add(attempt)
        if self.is_stopping or len(self._running) >= self._slots:
            attempt.end()
        else:
            self._running.add(attempt)
            attempt.start(self._handler).add_done_callback(on_return)

    def _on_hung(self, attempt: Attempt) -> None:
        self._running.remove(attempt)
        self._hung.add(attempt)
        attempt.keeps_slot = len(self._hung) > self._hung_max
        effect = "it keeps its slot until it returns" if attempt.keeps_slot else "its slot was freed"
        problem = f"the handler of job {attempt.job.id} in queue {self.queue} is hung"
        self._report_error(
            MillraceError(f"{problem}: {attempt.lease.reason}, but it did not stop within 1 s; {effect}")
        )
        if self._slots <= 0:
            problem = f"the worker for queue {self.queue} cannot take jobs"
            self._report_error(
                MillraceError(f"{problem}, because {len(self._hung)} handlers are hung: it must be restarted")
            )

    def _report_error(self, error: MillraceError) -> None:
        try:
            self._on_error(error)
        except Exception:
            logger.exception("the error callback of the worker for queue %s failed", self.queue)

    def _on_request_error(self, error: MillraceError) -> None:
        """Raises a fatal error. Reports only the first error of an outage."""
        if not is_transient(error):
            raise error
        if self._is_connected:
            detail = f"a request of the worker for queue {self.queue} failed; retrying: {error}"
            self._report_error(type(error)(detail, error.status, error.type))
        self._is_connected = False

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
                "POST", f"{self._path}/{route}", request, lease_policy(self._lease, "jobs", wait)
            )
        except MillraceError as error:
            self._on_request_error(error)
            return None
        self._is_connected = True
        # If the process was paused, the leases in the response are too old to start work on.
        return response if time.monotonic() - sent_at < self._lease * FRESH_FRACTION else None
