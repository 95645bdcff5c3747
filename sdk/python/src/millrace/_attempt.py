"""One attempt at a job: its handler, timeout, progress and outcome."""

import asyncio
import math
import threading
import time
import types
from collections.abc import Awaitable, Callable, Generator
from concurrent.futures import Future
from contextlib import suppress
from typing import Any

from ._bridge import frame_working_on
from ._codec import JsonObject, decode, json_copy, milliseconds, present
from ._failure import Frames, current_frames, failure_of, log_failure, timeout_error
from ._job import LeasedJob, running_job
from ._lease import Lease
from ._request import path
from ._tracing import process_span
from ._transport import Transport
from .errors import NonRetryableError, SnoozeError
from .models import Job

# The time that a cancelled handler has to end. After that, it counts as hung.
CANCEL_SECONDS = 1
PROGRESS_INTERVAL_SECONDS = 1
LOG_LENGTH_MAX = 4000
DEPENDENCY_REQUESTS_MAX = 10
_UNFINISHED_WORK = (
    types.CoroutineType,
    types.GeneratorType,
    types.AsyncGeneratorType,
    asyncio.Future,
    Future,
)

AsyncHandler = Callable[[LeasedJob], Awaitable[object]]


def completion(result: object) -> JsonObject:
    """Returns the `complete` report. A result without a JSON form is dropped, but unfinished work raises."""
    if isinstance(result, _UNFINISHED_WORK):
        if isinstance(result, types.CoroutineType):
            result.close()
        raise NonRetryableError(
            f"the job handler returned unfinished work ({type(result).__name__}): "
            "await it in an `async def` handler, or run it to its end"
        )
    try:
        return {"action": "complete", "result": json_copy(result, "result")}
    except Exception as error:
        return {"action": "complete", "error": failure_of(error)["error"]}


class Attempt:
    """A leased job. It occupies a slot until its outcome is reported.

    `on_change` is called if a report may be due, and `on_hung` if a cancelled handler did not end in time.
    """

    def __init__(
        self,
        transport: Transport,
        queue: str,
        body: JsonObject,
        lease_duration: float,
        sent_at: float,
        on_change: Callable[[], None],
        on_hung: Callable[["Attempt"], None],
    ) -> None:
        self.lease = Lease(lease_duration, sent_at, lambda: self.outcome or self.stop_work())
        self.body = body
        self.cancelled = self.lease.cancelled
        self.job = decode(LeasedJob, {"depends_on": [], **body, "_runtime": self})
        self.task: asyncio.Task[None] | None = None
        self.outcome: JsonObject | None = None
        self.interruption: JsonObject | None = None
        self.stop_work: Callable[[], None] = self._cancel_handler
        """Stops the handler, and must lead to a call of `end`."""
        self.frames: Frames = []
        """Where the handler was when it timed out."""
        self.is_started = False
        self.keeps_slot = False
        """True if the end of this attempt frees no slot: its handler is hung, or its child process ends."""
        self.is_orphaned = False
        """True if the handler is hung and its worker has stopped."""
        self._transport = transport
        self._queue = queue
        self._on_change = on_change
        self._on_hung = on_hung
        self._loop = asyncio.get_running_loop()
        self._awaitable: Awaitable[object] | None = None
        self._timeout: JsonObject | None = None
        self._timers: list[asyncio.TimerHandle] = []
        self._end_span: Callable[[str | None, str | None], None] | None = None
        self._progress_lock = threading.Lock()
        self._progress: JsonObject = {}
        """The `progress` and `log` of a report. Each change replaces the object."""
        self._sending = self._stored = self._progress
        self._stored_at = time.monotonic()

    def start(self, handler: AsyncHandler) -> asyncio.Task[None]:
        self.task = asyncio.create_task(self._run(handler))
        self.task.add_done_callback(lambda _: self.end())
        return self.task

    def start_timeout(self) -> None:
        if self.job.timeout_ms:
            self._timers.append(self._loop.call_later(self.job.timeout_ms / 1000, self._time_out))

    async def _run(self, handler: AsyncHandler) -> None:
        job = self.job
        running_job.set(job)
        self.is_started = True
        try:
            self._end_span = process_span(self._queue, job.id, job.traceparent, job.tracestate)
            self._awaitable = handler(job)
            outcome = completion(await self._drive(self._awaitable))
        except SnoozeError as snooze:
            outcome = {"action": "release", "delay_ms": milliseconds(snooze.delay), "safe_to_repeat": True}
        except BaseException as error:
            if isinstance(error, KeyboardInterrupt) and threading.current_thread() is threading.main_thread():
                raise
            if self.lease.reason:
                return
            outcome = self.failure(error)
        # Cancelled work may have returned early, so its own outcome does not count.
        if not self.lease.reason:
            self.end(outcome)

    def failure(self, error: BaseException) -> JsonObject:
        """Logs the exception that fails this attempt, and returns its report."""
        report = failure_of(error)
        log_failure(self.job, error, is_final=self.job.last_attempt or not report["retryable"])
        return report

    @types.coroutine
    def _drive(self, awaitable: Awaitable[object]) -> Generator[Any, None, object]:
        """Awaits the handler, but drops it if it is cancelled as an orphan.

        Before `asyncio.run` returns, it cancels every task and waits. A handler that swallows each
        cancellation would keep the process from exiting.
        """

        async def wait() -> object:
            return await awaitable

        steps = wait()
        error: BaseException | None = None
        while True:
            try:
                future = steps.send(None) if error is None else steps.throw(error)
            except StopIteration as end:
                return end.value
            try:
                error = yield future
            except BaseException as thrown:
                if self.is_orphaned and isinstance(thrown, asyncio.CancelledError):
                    with suppress(RuntimeError):
                        steps.close()
                    raise
                error = thrown

    def interrupt(self, reason: str, outcome: JsonObject) -> None:
        """Cancels the handler. The outcome is reported when it ends or is hung. The first call wins."""
        if not self.lease.reason:
            self.interruption = outcome
        self.lease.cancel(reason)

    def _time_out(self) -> None:
        reason = f"the attempt exceeded its timeout of {self.job.timeout_ms} ms"
        self.frames = self.current_frames()
        self._timeout = {"action": "fail", "error": reason, "error_type": "JobTimeout"}
        self.interrupt(reason, self._timeout)

    def current_frames(self) -> Frames:
        return current_frames(frame_working_on(self.job), self._awaitable)

    def _cancel_handler(self) -> None:
        if self.task:
            self.task.cancel()
            self._timers.append(self._loop.call_later(CANCEL_SECONDS, self._give_up))

    def _give_up(self) -> None:
        if self.task and not self.task.done():
            self._on_hung(self)
        self.end()

    def end(self, outcome: JsonObject | None = None) -> None:
        """Sets the outcome, once. Default: that of the interruption or the lost lease, or else a release."""
        if self.outcome:
            return
        action = "abandon" if self.lease.is_lost else "release"
        self.outcome = outcome or self.interruption or {"action": action}
        if self.outcome is self._timeout:
            self.outcome = self.failure(timeout_error(self.outcome["error"], self.frames)) | self.outcome
        elif self.outcome["action"] == "release" and not self.is_started:
            self.outcome = self.outcome | {"safe_to_repeat": True}
        for timer in self._timers:
            timer.cancel()
        if self._end_span:
            is_lost = self.outcome["action"] == "abandon"
            error_type = "LeaseLost" if is_lost else self.outcome.get("error_type")
            self._end_span(error_type, self.outcome.get("error"))
        self._on_change()

    @property
    def progress_at(self) -> float:
        """When changed progress is due to be reported, on the monotonic clock."""
        if self._progress is self._stored or self.lease.reason:
            return math.inf
        return self._stored_at + PROGRESS_INTERVAL_SECONDS

    def report(self) -> JsonObject:
        report = {"id": self.job.id, "token": self.job.token, **(self.outcome or {"action": "renew"})}
        if report["action"] == "release" or (not self.outcome and self.progress_at > time.monotonic()):
            return report
        self._sending = self._progress
        return report | self._sending

    def renewed(self, sent_at: float) -> None:
        """Records that the broker has accepted the latest report, which was a renewal."""
        self.lease.renewed(sent_at)
        if self._sending is not self._stored:
            with self._progress_lock:
                self._stored, self._stored_at = self._sending, time.monotonic()

    def take_progress(self) -> JsonObject | None:
        """In a child process: returns the progress if it has changed since the last call."""
        with self._progress_lock:
            old, self._stored = self._stored, self._progress
            return None if old is self._stored else self._stored

    def replace_progress(self, progress: JsonObject) -> None:
        """In the parent: applies the result of `take_progress`."""
        self._progress = progress
        self._on_change()

    def stop_reason(self) -> str | None:
        return self.lease.reason

    def set_progress(self, percent: float) -> None:
        self._update(percent, None)

    def add_log(self, line: str) -> None:
        self._update(None, line)

    def _update(self, percent: float | None, line: str | None) -> None:
        with self._progress_lock:
            old = self._progress
            if line is not None:
                line = (f"{old['log']}\n{line}" if "log" in old else line)[-LOG_LENGTH_MAX:]
            if (new := old | present(progress=percent, log=line)) == old:
                return
            self._progress = new
            if old is self._stored:
                with suppress(RuntimeError):  # A hung thread can outlive the event loop.
                    self._loop.call_soon_threadsafe(self._on_change)

    async def dependency_results(self) -> list[Any]:
        targets = [path("/v1/queues/{}/jobs/{}", self._queue, id) for id in self.job.depends_on]
        results: list[Any] = []
        for start in range(0, len(targets), DEPENDENCY_REQUESTS_MAX):
            batch = targets[start : start + DEPENDENCY_REQUESTS_MAX]
            jobs = await asyncio.gather(*(self._transport.call("GET", target) for target in batch))
            results += [decode(Job, job).result for job in jobs]
        return results
