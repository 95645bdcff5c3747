"""The worker loop."""

import asyncio
import math
import time
import uuid
from collections.abc import Awaitable, Callable, Coroutine, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from typing import Any

from ._attempt import AsyncHandler, Attempt
from ._codec import BODY_BYTES_MAX, JsonObject, encode, milliseconds, seconds
from ._failure import log_failure
from ._lease import FRESH_FRACTION, LONG_POLL_SECONDS_MAX, RETRY_FRACTION, default_owner, lease_policy
from ._options import WorkerOptions, check_names
from ._request import backoff, is_transient, path
from ._runner import AsyncRunner, logger
from ._transport import Transport
from .errors import InvalidRequestError, LeaseLostError, MillraceError, QueueNotFoundError

BATCH_JOBS_MAX = 1000
# A worker replaces this many hung handlers, or as many as its concurrency if that is larger.
HUNG_HANDLERS_MIN = 10
# After the stop timeout and the end of the handlers: the time for the last reports.
FLUSH_SECONDS = 6
# A pool ends its polls after it has been full for this long. Ending one closes its connection.
FULL_POLL_SECONDS = 0.1
UNKNOWN_JOBS_SECONDS = 10
# A restarted container has the same host name and process ID, but the broker must see a new worker.
_OWNER_SUFFIX = uuid.uuid4().hex[:6]

Handlers = AsyncHandler | Mapping[str, AsyncHandler]


def wrap_handlers(handler: object, wrap: Callable[[Any], AsyncHandler]) -> Handlers:
    if isinstance(handler, Mapping):
        return {name: wrap(each) for name, each in handler.items()}
    return wrap(handler)


class Pool:
    """Workers in one event loop that share their slots. All must have the same concurrency."""

    def __init__(self) -> None:
        self.workers: list[AsyncWorker] = []
        self.turn = asyncio.Lock()
        """The workers whose queues may have jobs wait for this lock. Its holder fills the free slots."""
        self.waiters: set[asyncio.Future[None]] = set()
        self.executor: ThreadPoolExecutor | None = None
        """Replaces the threads that run synchronous tasks."""

    def capacity(self, concurrency: int) -> int:
        """Returns how many handlers can run now, including those that do."""
        return concurrency

    def start(self, attempt: Attempt, handler: AsyncHandler) -> asyncio.Future[None]:
        """Runs a handler in a free slot. The future ends when the handler does."""
        return attempt.start(handler)

    def fail(self, error: MillraceError) -> None:
        """Stops all workers, which then raise the error."""
        for worker in self.workers:
            worker._error = worker._error or error
            worker.stop()


class AsyncWorker(AsyncRunner):
    """Runs a queue's jobs as asyncio tasks. Create it with `jobs.worker`."""

    def __init__(
        self,
        transport: Transport,
        queue: str,
        handler: Handlers,
        options: WorkerOptions,
        prepare: Callable[[], Awaitable[None]] | None = None,
        pool: Pool | None = None,
    ) -> None:
        check_names(options, WorkerOptions)
        concurrency, lease = options.get("concurrency", 1), seconds(options.get("lease", 30))
        if concurrency < 1 or lease < 1:
            raise InvalidRequestError(f"concurrency ({concurrency}) and lease ({lease} s) must be at least 1")
        if isinstance(handler, Mapping) and not handler:
            raise InvalidRequestError(f"the worker for queue {queue} has no handlers: pass at least one")
        super().__init__(transport, options.get("stop_timeout", 30))
        self._pool = pool or Pool()
        self._pool.workers.append(self)
        self._waiters = self._pool.waiters
        self.queue = queue
        self._path = path("/v1/queues/{}", queue)
        self._handler = handler
        self._prepare = prepare
        self._outlives_queue = prepare is not None
        """If true, the worker waits for a deleted queue to be created again."""
        self._has_queue = True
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
        return self._pool.capacity(self._concurrency) - max(0, self._hung_count - self._hung_max)

    @property
    def _hung_count(self) -> int:
        return sum(len(worker._hung) for worker in self._pool.workers)

    @property
    def _free_slots(self) -> int:
        used = sum(len(worker._attempts) for worker in self._pool.workers)
        return 0 if self.is_stopping else max(0, self._slots - used)

    @property
    def _shares_slots(self) -> bool:
        return len(self._pool.workers) > 1

    async def _run(self) -> None:
        taker = self._start_loop(self._take_jobs())
        reporter = self._start_loop(self._report_jobs())
        cleanup = self._start_loop(self._stop_taking(taker))
        monitor = self._start_loop(self._log_unknown_jobs())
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
            for task in (taker, reporter, cleanup, monitor):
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
            if not self._shares_slots:
                await self._until(lambda: self._free_slots)
                self._unresolved_take = self._take_request(uuid.uuid4(), self._free_slots)
                await self._resolve_take(wait)
            elif not await self._take_in_turn():
                await self._watch(wait)

    async def _take_in_turn(self) -> bool:
        """Fills the pool's free slots without a long poll, so that an empty queue holds none of them."""
        async with self._pool.turn:
            await self._until(lambda: self._free_slots)
            self._unresolved_take = self._take_request(uuid.uuid4(), self._free_slots)
            has_jobs = await self._try_take(wait=0)
        # The other queues may have a leader that is available, so the retries do not keep the turn.
        return await self._resolve_take(wait=0, max_jobs=0) if has_jobs is None else has_jobs

    async def _watch(self, wait: float) -> None:
        """Waits until the queue may have a job, without leasing it. A full pool holds no poll."""

        async def poll() -> None:
            delays = self._retry_delays()
            while True:
                if not (response := await self._try_send("take", request, wait)):
                    await asyncio.sleep(next(delays))
                elif response["available"]:
                    return

        request = self._take_request(uuid.uuid4(), 0) | {"wait_ms": milliseconds(wait)}
        task = self._start_loop(poll())
        try:
            while not task.done() and (self._free_slots or not self._is_connected):
                await self._until(lambda: task.done() or not self._free_slots)
                deadline = time.monotonic() + FULL_POLL_SECONDS
                await self._until(lambda: task.done() or self._free_slots, partial(float, deadline))
        finally:
            task.cancel()

    async def _stop_taking(self, taker: asyncio.Task[None]) -> None:
        """Ends the long poll on a stop. Repeats its request, to release jobs that it may have leased."""
        await self._until(lambda: self.is_stopping)
        taker.cancel()
        if self._unresolved_take and self._is_connected and not self._error:
            await self._resolve_take(wait=0, max_jobs=0)

    async def _resolve_take(self, wait: float, **changes: int) -> bool:
        """Repeats the take until a broker responds. With `max_jobs=0`, it leases no further jobs."""
        delays = self._retry_delays()
        while (has_jobs := await self._try_take(wait, **changes)) is None and not self.is_stopping:
            await asyncio.sleep(next(delays))
        return bool(has_jobs)

    async def _try_take(self, wait: float, **changes: int) -> bool | None:
        """Returns whether the take leased a job, or None if it must be repeated."""
        assert self._unresolved_take
        request, sent_at = self._unresolved_take | changes | {"wait_ms": milliseconds(wait)}, time.monotonic()
        if not (response := await self._try_send("take", request, wait)):
            return None
        self._unresolved_take = None
        self._start_jobs(response["jobs"], sent_at)
        return bool(response["jobs"])

    def _retry_delays(self) -> Iterator[float]:
        return backoff(min(self._lease * RETRY_FRACTION, 1))

    async def _log_unknown_jobs(self) -> None:
        """Warns about waiting jobs that no worker has a handler for, once until they are gone."""
        logged: set[str] = set()
        while isinstance(self._handler, Mapping):
            await asyncio.sleep(UNKNOWN_JOBS_SECONDS)
            with suppress(MillraceError):
                names = []
                if (await self._transport.call("GET", self._path)).get("status", {}).get("unhandled"):
                    names = (await self._transport.call("GET", f"{self._path}/activity"))["names"]
                unknown = {
                    each["name"]
                    for each in names
                    if each["handler"] == "missing" and each["counts"]["waiting"]
                }
                for name in sorted(unknown - logged - self._handler.keys()):
                    problem = f"no worker has a handler for the jobs named {name!r} in queue {self.queue}"
                    self._report_error(MillraceError(f"{problem}: deploy one, or cancel the jobs"))
                logged = unknown

    async def _report_jobs(self) -> None:
        """Sends outcomes and renewals, one request at a time."""
        while True:
            await self._until(
                lambda: any(attempt.outcome for attempt in self._attempts),
                lambda: min(
                    (min(each.lease.renew_at, each.progress_at) for each in self._attempts), default=math.inf
                ),
            )
            request_id, may_take = uuid.uuid4(), not (self.is_stopping or self._shares_slots)
            for delay in self._retry_delays():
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
            size += len(encode(reports[attempt], "report"))
            if size > BODY_BYTES_MAX / 2:
                break
        return reports

    def _apply_status(self, attempt: Attempt, action: str, status: str, sent_at: float) -> None:
        if action != "renew":
            if status == "result-dropped":
                reason = (attempt.outcome or {}).get("error", "see the error of the job")
                detail = f"job {attempt.job.id} completed, but its result was dropped: {reason}"
                self._report_error(MillraceError(detail))
            if status == "lease-lost" or action == "abandon":
                detail = f"the lease on job {attempt.job.id} was lost, so its outcome was discarded"
                self._report_error(LeaseLostError(detail))
            is_stopped = action in ("abandon", "release") and "safe_to_repeat" not in (attempt.outcome or {})
            if attempt.job.at_most_once and action != "fail" and (is_stopped or status == "lease-lost"):
                detail = f"the job may not start again, and {attempt.lease.reason or 'its lease was lost'}"
                log_failure(attempt.job, LeaseLostError(detail), is_final=True)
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
        handlers = self._handler
        handler = handlers.get(attempt.job.name or "") if isinstance(handlers, Mapping) else handlers
        running_count = sum(len(worker._running) for worker in self._pool.workers)
        if handler is None or self.is_stopping or running_count >= self._slots:
            attempt.end()
        else:
            self._running.add(attempt)
            attempt.start_timeout()
            self._pool.start(attempt, handler).add_done_callback(on_return)

    def _on_hung(self, attempt: Attempt) -> None:
        self._running.remove(attempt)
        self._hung.add(attempt)
        attempt.keeps_slot = self._hung_count > self._hung_max
        effect = "it keeps its slot until it returns" if attempt.keeps_slot else "its slot was freed"
        problem = f"the handler of job {attempt.job.id} in queue {self.queue} is hung"
        self._report_error(
            MillraceError(f"{problem}: {attempt.lease.reason}, but it did not stop within 1 s; {effect}")
        )
        if self._slots <= 0:
            problem = f"the worker for queue {self.queue} cannot take jobs"
            self._pool.fail(MillraceError(f"{problem}, because {self._hung_count} handlers are hung"))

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
            "owner": self._owner or f"{default_owner()}:{_OWNER_SUFFIX}",
            "lease_ms": milliseconds(self._lease),
            "max_jobs": min(slots, BATCH_JOBS_MAX),
            **({"names": list(self._handler)} if isinstance(self._handler, Mapping) else {}),
        }

    async def _try_send(self, route: str, request: JsonObject, wait: float = 0) -> JsonObject | None:
        """Makes one attempt. Returns None if the caller must repeat the request with the same request ID."""
        sent_at = time.monotonic()
        try:
            response = await self._transport.call(
                "POST", f"{self._path}/{route}", request, lease_policy(self._lease, "jobs", wait)
            )
        except MillraceError as error:
            if self._outlives_queue and isinstance(error, QueueNotFoundError):
                return await self._without_queue(request, wait)
            self._on_request_error(error)
            return None
        self._is_connected = self._has_queue = True
        # If the process was paused, the leases in the response are too old to start work on.
        return response if time.monotonic() - sent_at < self._lease * FRESH_FRACTION else None

    async def _without_queue(self, request: JsonObject, wait: float) -> JsonObject:
        """Returns the response of an empty queue that has none of this worker's leases."""
        if self._has_queue:
            self._report_error(QueueNotFoundError(f"queue {self.queue} does not exist; waiting for it"))
        self._is_connected, self._has_queue = True, False
        await asyncio.sleep(min(wait, 1))
        results = [{"status": "lease-lost"} for _ in request.get("reports", ())]
        return {"jobs": [], "available": False, "results": results}
