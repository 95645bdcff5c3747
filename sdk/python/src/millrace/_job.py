"""The job that a handler receives."""

import math
import threading
from contextlib import suppress
from contextvars import ContextVar
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, Protocol, SupportsFloat

from ._bridge import block_on_loop
from .errors import LeaseLostError, MillraceError


class JobRuntime(Protocol):
    """What runs a job: a worker's attempt, or a test. Any thread may call it."""

    cancelled: threading.Event

    def stop_reason(self) -> str | None: ...
    def set_progress(self, percent: float) -> None: ...
    def add_log(self, line: str) -> None: ...
    async def dependency_results(self) -> list[Any]: ...


@dataclass(frozen=True)
class LeasedJob:
    """A job, as a worker's handler receives it."""

    id: str
    name: str | None
    deduplication_id: str | None
    payload: Any
    """The enqueued JSON value, or the `payload` of the schedule's target."""
    attempt: int
    """The number of this attempt, starting at 1."""
    max_attempts: int
    """The maximum number of attempts, by the job's own or its queue's retry policy."""
    last_attempt: bool
    """True if the job fails permanently when this attempt fails."""
    at_most_once: bool
    """True if the job fails instead of running again when its worker stops or dies."""
    enqueued_at: datetime
    token: int
    """The fencing token, which is larger than that of every earlier attempt."""
    group: str | None
    depends_on: list[str]
    """The IDs of the jobs that had to complete before this one."""
    timeout_ms: int | None
    traceparent: str | None
    tracestate: str | None
    schedule_id: str | None
    scheduled_for: datetime | None
    run_id: str | None
    _runtime: JobRuntime = field(repr=False)

    @property
    def cancelled(self) -> threading.Event:
        """Set when the job is cancelled or times out, its lease is lost or the worker's stop timeout ends."""
        return self._runtime.cancelled

    def check(self) -> None:
        """Raises `LeaseLostError` if the handler must stop. Sends no request."""
        if reason := self._runtime.stop_reason():
            raise LeaseLostError(f"job {self.id} must stop: {reason}")

    def progress(self, percent: float) -> None:
        """Reports this attempt's progress, clamped to 0 to 100. Ignores NaN, and does not block."""
        if not isinstance(percent, SupportsFloat):
            raise TypeError(f"progress() takes a percentage, a number from 0 to 100; got {percent!r}")
        if not math.isnan(percent):
            self._runtime.set_progress(min(max(float(percent), 0), 100))

    def log(self, line: str) -> None:
        """Adds a line to this attempt's log, which keeps its last 4,000 characters. Does not block."""
        self._runtime.add_log(str(line))

    def dependency_results(self) -> list[Any]:
        """Fetches the results of the jobs in `depends_on`, in that order, as plain JSON values.

        Raises `JobFailedError` if one of the results was dropped.
        """
        return block_on_loop(self.dependency_results_async())

    async def dependency_results_async(self) -> list[Any]:
        """Like `dependency_results`, for an async handler."""
        return await self._runtime.dependency_results()


running_job: ContextVar[LeasedJob] = ContextVar("millrace_running_job")


def current_job() -> LeasedJob:
    """Returns the job that the calling task or handler runs. Raises `MillraceError` outside a job."""
    with suppress(LookupError):
        return running_job.get()
    raise MillraceError(
        "no job is running: in a test, call the function in `with millrace.testing.FakeJob()`"
    )
