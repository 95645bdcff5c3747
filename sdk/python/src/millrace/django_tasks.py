"""A backend for Django's Tasks API: `django.tasks` from Django 6.0, or the package `django-tasks`."""

import builtins
import logging
import re
import traceback
import uuid
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from importlib import import_module
from typing import Any, TypedDict

import django
from asgiref.sync import ThreadSensitiveContext, iscoroutinefunction, sync_to_async
from django.conf import settings
from django.db import connections
from django.utils import timezone
from django.utils.module_loading import autodiscover_modules

from ._bridge import block_on
from ._codec import json_copy
from ._django import on_commit
from ._job import current_job, running_job
from ._lease import default_owner
from ._options import JobOptions, check_names
from ._outbox import Outbox
from ._tasks import Task
from .django import get_client
from .errors import InvalidRequestError, JobFailedError, NotFoundError, SnoozeError
from .models import Job, JobAttempt
from .settings import Duration, Key, Retry

__all__ = ["MillraceBackend"]

_IS_BACKPORT = django.VERSION < (6,) or "django_tasks" in settings.INSTALLED_APPS
_api, _base, _backends, _exceptions, _signals = (
    import_module(("django_tasks" if _IS_BACKPORT else "django.tasks") + module)
    for module in ("", ".base", ".backends.base", ".exceptions", ".signals")
)
_BaseBackend: Any = _backends.BaseTaskBackend
_STATUSES = {"running": "RUNNING", "completed": "SUCCESSFUL", "failed": "FAILED", "cancelled": "FAILED"}
# A result needs its ID before the commit, when no job exists yet. That key is the job's deduplication ID.
_KEY = re.compile(r"[0-9a-f]{32}")

_declared: dict[str, Any] = {}
"""Django's tasks by name. A name from a job is only looked up here, and never imported."""


def _is_not_logged_by_worker(record: logging.LogRecord) -> bool:
    """Django logs each failed attempt as an error. The worker logs it too, and only the last as an error."""
    job = running_job.get(None)
    return not (job and record.levelno >= logging.ERROR and job.name in (record.args or ()))


logging.getLogger(_api.__name__).addFilter(_is_not_logged_by_worker)


class _TaskOptions(TypedDict, total=False):
    retry: Retry
    at_most_once: bool
    timeout: Duration
    group: Key


class _BackendOptions(TypedDict, total=False):
    tasks: Mapping[str, _TaskOptions]
    schedules: Mapping[str, Mapping[str, Any]]
    on_commit: str | None
    outbox: str | None


class MillraceBackend(_BaseBackend):  # type: ignore[misc]
    """Stores Django's tasks as jobs, which `millrace-worker` runs. In a transaction, it waits for the commit.

    Its `OPTIONS` are `tasks` (job options by task name), `schedules`, and the database aliases `on_commit`
    and `outbox`. With `outbox`, a job is a row in that database's transaction.
    """

    supports_defer = supports_async_task = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, params)
        check_names(self.options, _BackendOptions)
        for options in self.options.get("tasks", {}).values():
            check_names(options, _TaskOptions)

    def validate_task(self, task: Any) -> None:
        super().validate_task(task)
        # Django has no list of tasks, but validates each one when it is created. `using` creates copies.
        known = _declared.get(task.module_path)
        if known is None or known.func is not task.func:
            _declared[task.module_path] = task

    def enqueue(self, task: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> Any:
        self.validate_task(task)
        key = uuid.uuid4().hex
        result = _result(task, key, "READY", args, kwargs)
        adapter = self._adapter(task)
        # Django has made the arguments plain, except for dictionary keys and subclasses such as TextChoices.
        if (arguments := json_copy([result.args, result.kwargs], "payload")) != [result.args, result.kwargs]:
            raise InvalidRequestError(f"cannot enqueue {task.module_path}: dictionary keys must be strings")
        job = adapter.options(deduplication_id=key).new_job(*arguments)
        if task.run_after:
            job = replace(
                job, run_at=task.run_after if task.run_after.tzinfo else task.run_after.astimezone()
            )

        if outbox := self.options.get("outbox"):
            # Django's API also enqueues outside a transaction.
            Outbox(connections[outbox], _allows_autocommit=True).jobs.enqueue(adapter.queue, **vars(job))

        def finish() -> None:
            if not outbox:
                block_on(adapter._enqueue(job))
            _update(result, enqueued_at=timezone.now())
            _signals.task_enqueued.send_robust(type(self), task_result=result)

        on_commit(finish, outbox or self.options.get("on_commit", "default"))
        return result

    def get_result(self, result_id: str) -> Any:
        queue, _, key = str(result_id).rpartition(":")
        job, jobs = None, get_client().jobs
        if not self.queues or queue in self.queues:
            with suppress(NotFoundError, InvalidRequestError):
                job = jobs.find(queue, key) if _KEY.fullmatch(key) else jobs.get(queue, key)
        if job and job.name not in _declared:
            autodiscover_modules("tasks")
        if not job or not (task := _declared.get(job.name or "")):
            raise _exceptions.TaskResultDoesNotExist(result_id)
        return _stored_result(task.using(queue_name=queue, backend=self.alias), key, job)

    def _adapter(self, task: Any) -> Task[..., Any]:
        """Returns the SDK's task for one of Django's. Its payload has the fields `args` and `kwargs`."""

        def run(args: Sequence[Any] = (), kwargs: dict[str, Any] | None = None) -> object:
            return self._run(task, args, kwargs or {})

        async def run_async(args: Sequence[Any] = (), kwargs: dict[str, Any] | None = None) -> object:
            # The signals need a thread. The task returns to this event loop, where it can be cancelled.
            async with ThreadSensitiveContext():
                return await sync_to_async(run)(args, kwargs)

        function = run_async if iscoroutinefunction(task.func) else run
        options: JobOptions = {"priority": task.priority}
        options |= self.options.get("tasks", {}).get(task.module_path, {})
        return Task(get_client(), function, task.module_path, [task.queue_name], options)

    def _run(self, task: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> object:
        job, now = current_job(), timezone.now()
        key = job.deduplication_id or ""
        result = _result(task, key if _KEY.fullmatch(key) else job.id, "RUNNING", args, kwargs)
        # Django counts attempts by worker IDs, but a leased job does not name its earlier workers.
        worker_ids = [""] * (job.attempt - 1) + [default_owner()]
        _update(
            result, enqueued_at=job.enqueued_at, started_at=now, last_attempted_at=now, worker_ids=worker_ids
        )

        def finish(status: str, **fields: object) -> None:
            _update(result, status=_base.TaskResultStatus(status), finished_at=timezone.now(), **fields)
            _signals.task_finished.send_robust(type(self), task_result=result)

        _signals.task_started.send_robust(type(self), task_result=result)
        context = [_base.TaskContext(task_result=result)] if task.takes_context else []
        try:
            value = task.call(*context, *args, **kwargs)
        except SnoozeError:
            finish("READY")
            raise
        except BaseException as error:
            path = f"{type(error).__module__}.{type(error).__qualname__}"
            finish(
                "FAILED",
                errors=[_base.TaskError(exception_class_path=path, traceback=traceback.format_exc())],
            )
            raise
        finish("SUCCESSFUL", _return_value=value)
        return value

    def _worker_tasks(self) -> list[Task[..., Any]]:
        tasks = {name: task for name, task in _declared.items() if task.backend == self.alias}
        schedules = self.options.get("schedules", {})
        for name in [*self.options.get("tasks", {}), *(each.get("task") for each in schedules.values())]:
            if name not in tasks:
                raise InvalidRequestError(
                    f"the setting TASKS names the unknown task {name}: use module.function, and import it"
                )
        # `using` can send any task to any queue.
        queues = sorted(self.queues or {task.queue_name for task in tasks.values()})
        adapters = {
            (name, queue): self._adapter(task.using(queue_name=queue))
            for name, task in tasks.items()
            for queue in queues
        }
        for name, entry in schedules.items():
            options = {"zone": settings.TIME_ZONE, **entry}
            task = tasks[options.pop("task")]
            options["kwargs"] = {"args": options.pop("args", []), "kwargs": options.get("kwargs", {})}
            try:
                adapters[task.module_path, task.queue_name].schedule(name, **options)
            except TypeError as error:
                raise InvalidRequestError(f"invalid schedule {name!r}: {error}") from error
        return list(adapters.values())


def _worker_tasks() -> list[Task[..., Any]]:
    backends = [each for each in _api.task_backends.all() if isinstance(each, MillraceBackend)]
    return [task for backend in backends for task in backend._worker_tasks()]


class _TaskResult(_base.TaskResult):  # type: ignore[misc, name-defined]
    """`_return_value` can be the error for a dropped result, because `refresh` copies no other field."""

    @property
    def return_value(self) -> Any:
        if isinstance(value := super().return_value, JobFailedError):
            raise value
        return value


def _result(task: Any, key: str, status: str, args: object, kwargs: object) -> Any:
    return _TaskResult(
        task=task,
        id=f"{task.queue_name}:{key}",
        status=_base.TaskResultStatus(status),
        args=args,
        kwargs=kwargs,
        backend=task.backend,
        errors=[],
        worker_ids=[],
        **dict.fromkeys(["enqueued_at", "started_at", "last_attempted_at", "finished_at"]),
    )


def _update(result: Any, **fields: object) -> None:
    """Changes a frozen `TaskResult`, as Django's own backends do."""
    for name, value in fields.items():
        if isinstance(value, datetime) and value.tzinfo and not settings.USE_TZ:
            value = timezone.make_naive(value)
        object.__setattr__(result, name, value)


def _stored_result(task: Any, key: str, job: Job) -> Any:
    payload = job.payload if isinstance(job.payload, dict) else {}
    status = _STATUSES.get(job.state, "READY")
    result = _result(task, key, status, payload.get("args", []), payload.get("kwargs", {}))
    _update(
        result,
        enqueued_at=job.enqueued_at,
        finished_at=job.ended_at,
        worker_ids=[attempt.owner for attempt in job.attempts],
        errors=[_error(each) for each in job.attempts if each.outcome not in ("running", "completed")],
    )
    try:
        _update(result, _return_value=job.result)
    except JobFailedError as error:
        _update(result, _return_value=error)
    if job.attempts:
        _update(result, started_at=job.attempts[0].started_at, last_attempted_at=job.attempts[-1].started_at)
    return result


def _error(attempt: JobAttempt) -> Any:
    # The message of an exception starts with its class, which has no module if it is built in.
    kind, path = attempt.error_type or "", (attempt.error or "").partition(":")[0]
    if attempt.outcome == "timed-out":
        path = "builtins.TimeoutError"
    elif not (kind and path.endswith(f".{kind}")):
        path = f"builtins.{kind}" if hasattr(builtins, kind) else "millrace.errors.JobFailedError"
    return _base.TaskError(exception_class_path=path, traceback=attempt.error_stack or attempt.error or "")
