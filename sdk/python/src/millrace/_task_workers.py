"""The workers that run tasks: one for each queue, with shared slots."""

import inspect
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from ._attempt import AsyncHandler
from ._bridge import in_thread
from ._django import connection_scope, with_async_connections
from ._job import LeasedJob
from ._options import WorkerOptions
from ._services import AsyncSchedules
from ._tasks import Task
from ._worker import AsyncWorker, Pool
from .errors import InvalidRequestError, NotFoundError

AnyTask = Task[..., Any]


def task_workers(
    tasks: Sequence[AnyTask], selected: Collection[str], options: WorkerOptions, pool: Pool | None = None
) -> list[AsyncWorker]:
    """Creates workers for the `selected` queues, which together run at most `concurrency` jobs.

    A queue runs only the tasks that name it, so that permission to write to it reaches no others.
    Rejects ambiguous names.
    """
    queues: dict[object, dict[str, AnyTask]] = defaultdict(dict)
    schedules: dict[object, object] = {}
    for task in [each.options(queue=queue) for each in tasks for queue in each._queues if queue in selected]:
        cluster: object = task._client._transport.identity
        if not _is_same(task, queues[cluster, task.queue].setdefault(task.name, task)):
            raise InvalidRequestError(
                f"two tasks in queue {task.queue} have the name {task.name}: rename one, or pass name=NAME"
            )
        for name, settings in task._schedules:
            if schedules.setdefault((cluster, name), settings) != settings:
                raise InvalidRequestError(f"two schedules have the name {name}: rename one")
    if selected and not queues:
        raise InvalidRequestError(f"no task has the queue {min(selected)}: import your tasks first")
    pool = pool or Pool()
    return [_worker(list(by_name.values()), options, pool) for by_name in queues.values()]


def _is_same(task: AnyTask, other: AnyTask) -> bool:
    """A script that is also imported as a module declares each of its tasks twice."""
    a, b = inspect.unwrap(task), inspect.unwrap(other)
    return task is other or (a.__module__ != b.__module__ and inspect.getfile(a) == inspect.getfile(b))


def _worker(tasks: list[AnyTask], options: WorkerOptions, pool: Pool) -> AsyncWorker:
    handlers = {task.name: _handler(task, pool) for task in tasks}
    first = tasks[0]
    return AsyncWorker(
        first._client._transport, first.queue, handlers, options, partial(_declare, tasks), pool
    )


def _handler(task: AnyTask, pool: Pool) -> AsyncHandler:
    hooks = task._client._hooks

    def run_blocking(job: LeasedJob) -> object:
        with hooks.around(job):
            return task._run(job)

    async def run(job: LeasedJob) -> object:
        async with hooks.around_async(job):
            if not task._is_async:
                return await in_thread(run_blocking, connection_scope, pool.executor)(job)
            with hooks.around(job):
                return await task._run(job)

    return with_async_connections(run) if task._is_async or hooks._async else run


def _includes(stored: Mapping[str, Any], declared: Mapping[str, Any]) -> bool:
    """Returns whether a stored schedule has the declared settings. An operator may have added others."""
    return all(
        _includes(stored.get(name, {}), value)
        if name in ("target", "retry", "misfire")
        else stored.get(name) == value
        for name, value in declared.items()
    )


async def _declare(tasks: list[AnyTask]) -> None:
    """Creates the tasks' queue and saves their schedules. Only a change needs the `alter` permission."""
    await tasks[0]._create_queue()
    schedules = AsyncSchedules(tasks[0]._client._transport)
    for task in tasks:
        for name, settings in task._schedules:
            with suppress(NotFoundError):
                if _includes((await schedules.get(name)).settings, settings):
                    continue
            try:
                await schedules.set(name, **settings)
            except InvalidRequestError as error:
                raise InvalidRequestError(
                    f"cannot save schedule {name}: {error}", error.status, error.type
                ) from error
