"""Helpers to test an application, a handler or a task without a broker."""

import asyncio
import inspect
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from contextvars import Token
from datetime import datetime, timezone
from functools import partial
from typing import Any
from unittest.mock import patch

from typing_extensions import Self

from ._attempt import completion
from ._codec import as_text, decode, json_copy, milliseconds
from ._django import backend_tasks, commits_in_tests, has_database
from ._failure import failure_of
from ._fake import FakeState, RecordedEvent, RecordedIncrement, RecordedJob, RecordedRecord
from ._hooks import Hooks
from ._job import LeasedJob, running_job
from ._scopes import scope
from ._tasks import declared_tasks
from ._transport import Transport
from .errors import NonRetryableError, SnoozeError
from .settings import Duration, Key

__all__ = ["FakeBroker", "FakeJob", "RecordedEvent", "RecordedIncrement", "RecordedJob", "RecordedRecord"]

_RUN_JOBS_MAX = 2000
_Handler = Callable[[LeasedJob], Any]
_Handlers = _Handler | Mapping[str, _Handler] | None


class _Recorder:
    def __init__(self, results: Callable[[], list[Any]]) -> None:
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
        return self.results()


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
        max_attempts: int | None = None,
        last_attempt: bool = False,
        enqueued_at: datetime | None = None,
        group: Key | None = None,
        timeout_ms: int | None = None,
        schedule_id: str | None = None,
        scheduled_for: datetime | None = None,
        dependency_results: Sequence[object] = (),
    ) -> None:
        recorder = _Recorder([json_copy(result, "result") for result in dependency_results].copy)
        max_attempts = max_attempts or (attempt if last_attempt else max(3, attempt + 1))
        super().__init__(
            id=id,
            name=name,
            deduplication_id=None,
            payload=json_copy(payload, "payload"),
            attempt=attempt,
            max_attempts=max_attempts,
            last_attempt=last_attempt or attempt >= max_attempts,
            at_most_once=False,
            enqueued_at=enqueued_at or datetime.now(timezone.utc),
            token=attempt,
            group=as_text(group),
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


class _Run:
    """One attempt at a recorded job. Unlike a worker, it keeps the test's thread and database connection."""

    def __init__(self, job: RecordedJob, results: Callable[[], list[Any]], handler: _Handlers) -> None:
        work = handler.get(job.name or "") if isinstance(handler, Mapping) else handler
        self.hooks, self.is_async = Hooks(), inspect.iscoroutinefunction(work)
        tasks = [] if work else [*declared_tasks, *backend_tasks()]
        for task in tasks:
            if task.name == job.name and job.queue in task._queues:
                work, self.hooks, self.is_async = task._run, task._client._hooks, task._is_async
        if work is None:
            raise AssertionError(
                f"{job.name or job.id} in queue {job.queue} has no handler: "
                "import its task, or call run_jobs(queue, handler)"
            )
        job.state, job.attempt = "running", job.attempt + 1
        self.job, self.work = job, work
        retry = job.retry or {}
        max_attempts = retry.get("attempts", 3)
        is_last = job.attempt >= max_attempts
        fields = {
            "payload": json_copy(job.payload, "payload"),
            "token": job.attempt,
            "max_attempts": max_attempts,
            "last_attempt": is_last,
            "at_most_once": is_last and retry.get("stalls") == 0,
        }
        self.leased = decode(LeasedJob, {**vars(job), **fields, "_runtime": _Recorder(results)})

    @scope
    def scope(self) -> Iterator[None]:
        token = running_job.set(self.leased)
        try:
            yield
        except SnoozeError:
            self.job.state, self.job.attempt = "waiting", self.job.attempt - 1
        except BaseException as error:
            is_final = self.leased.last_attempt or isinstance(error, NonRetryableError)
            self.job.state = "failed" if is_final else "waiting"
            self.job.error = failure_of(error)["error"]
            raise
        finally:
            running_job.reset(token)

    def call(self) -> None:
        with self.hooks.around(self.leased):
            self.complete(self.work(self.leased))

    async def call_async(self) -> None:
        async with self.hooks.around_async(self.leased):
            if self.is_async:
                with self.hooks.around(self.leased):
                    self.complete(await self.work(self.leased))
            elif has_database():
                from asgiref.sync import sync_to_async

                await sync_to_async(self.call)()
            else:
                self.call()

    def complete(self, result: object) -> None:
        report = completion(result)
        self.job.state, self.job.result, self.job.error = (
            "completed",
            report.get("result"),
            report.get("error"),
        )
        self.job.error_type = "ResultDropped" if self.job.error else None


class FakeBroker(FakeState):
    """In a `with` block, replaces the broker and the outbox table for every client in this process.

    It records `jobs`, `events`, `records` and `increments`. Every queue, topic and rate limit exists.
    """

    def __enter__(self) -> Self:
        self._patches = ExitStack()
        self._patches.enter_context(patch.object(Transport, "fake", self))
        if has_database():
            self._patches.enter_context(commits_in_tests())
        return self

    def __exit__(self, *_: object) -> None:
        self._patches.close()

    def deny(self, limit: str, key: Key | None = None, *, retry_after: Duration = 1) -> None:
        """Rejects the checks of a limit, or of one key. Any value in a descriptor counts as its key."""
        with self._lock:
            self._denied[limit, as_text(key)] = milliseconds(retry_after)

    def allow(self, limit: str, key: Key | None = None) -> None:
        """Reverts the `deny` with the same arguments."""
        with self._lock:
            del self._denied[limit, as_text(key)]

    def run_jobs(self, queue: str | None = None, handler: _Handlers = None) -> None:
        """Runs each waiting job once, including those that jobs enqueue. Ignores delays and timeouts.

        Tasks need no `handler`. Raises a job's exception. If attempts remain, the next call retries that job.
        """
        for run in self._runs(queue, handler):
            with run.scope():
                if not (run.is_async or run.hooks._async):
                    run.call()
                elif has_database():
                    from asgiref.sync import async_to_sync

                    async_to_sync(run.call_async)()
                else:
                    asyncio.run(run.call_async())

    async def run_jobs_async(self, queue: str | None = None, handler: _Handlers = None) -> None:
        """Like `run_jobs`, for an async test."""
        for run in self._runs(queue, handler):
            with run.scope():
                await run.call_async()

    def _runs(self, queue: str | None, handler: _Handlers) -> Iterator[_Run]:
        started: set[str] = set()
        count_max = len(self.jobs) + _RUN_JOBS_MAX

        def is_due(job: RecordedJob) -> bool:
            is_selected = job.state == "waiting" and queue in (None, job.queue) and job.id not in started
            return is_selected and all(
                self._jobs[job.queue, id].state == "completed" for id in job.depends_on
            )

        while job := max(filter(is_due, self.jobs), key=lambda job: job.priority, default=None):
            if len(started) == count_max:
                raise AssertionError(f"run_jobs stopped after {count_max} jobs: a job may enqueue itself")
            started.add(job.id)
            yield _Run(job, partial(self._dependency_results, job), handler)

    def _dependency_results(self, job: RecordedJob) -> list[Any]:
        return [self._jobs[job.queue, id].result for id in job.depends_on]
