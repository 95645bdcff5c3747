"""Helpers to test a handler or task without a broker."""

import threading
from collections.abc import Sequence
from contextvars import Token
from datetime import datetime
from typing import Any

from typing_extensions import Self

from ._codec import json_copy
from ._job import LeasedJob, running_job

__all__ = ["FakeJob"]


class _Recorder:
    def __init__(self, results: list[Any]) -> None:
        self.cancelled = threading.Event()
        self.percents: list[float] = []
        self.lines: list[str] = []
        self.results = results

    def stop_reason(self) -> str | None:
        return "the job was cancelled" if self.cancelled.is_set() else None

    def set_progress(self, percent: float) -> None:
        self.percents.append(percent)

    def add_log(self, line: str) -> None:
        self.lines.append(line)

    async def dependency_results(self) -> list[Any]:
        return self.results


class FakeJob(LeasedJob):
    """A job to pass to a handler. In a `with` block, `current_job()` returns it.

    The payload and the results pass through JSON, as in a queue. To cancel it, call `job.cancelled.set()`.
    """

    def __init__(
        self,
        payload: object = None,
        *,
        id: str = "test-job",
        name: str | None = None,
        attempt: int = 1,
        group: str | None = None,
        timeout_ms: int | None = None,
        schedule_id: str | None = None,
        scheduled_for: datetime | None = None,
        dependency_results: Sequence[object] = (),
    ) -> None:
        recorder = _Recorder([json_copy(result, "result") for result in dependency_results])
        super().__init__(
            id=id,
            name=name,
            deduplication_id=None,
            payload=json_copy(payload, "payload"),
            attempt=attempt,
            token=attempt,
            group=group,
            depends_on=[f"dependency-{index}" for index in range(len(dependency_results))],
            timeout_ms=timeout_ms,
            traceparent=None,
            tracestate=None,
            schedule_id=schedule_id,
            scheduled_for=scheduled_for,
            run_id=None,
            _runtime=recorder,
        )
        self.progress_reports = recorder.percents
        """Each percentage that the handler reported."""
        self.log_lines = recorder.lines
        """Each line that the handler logged."""
        self._scopes: list[Token[LeasedJob]] = []

    def __enter__(self) -> Self:
        self._scopes.append(running_job.set(self))
        return self

    def __exit__(self, *_: object) -> None:
        running_job.reset(self._scopes.pop())
