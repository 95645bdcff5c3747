"""The workers that run tasks: one for each queue, with shared slots."""

import inspect
from collections import defaultdict
from collections.abc import Collection, Sequence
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
# The broker's limit for one worker.
_NAMES_MAX = 1000


def task_workers(
    tasks: Sequence[AnyTask], options: WorkerOptions, pool: Pool | None = None, selected: Collection[str] = ()
) -> list[AsyncWorker]:
    """Creates workers that together run at most `concurrency` jobs. Rejects ambiguous names.

    `selected` names the queues. Default: those of the tasks. Each worker also runs the tasks of other
    queues, because `options` can send a call to any queue.
    """
    queues: dict[tuple[object, str], dict[str, AnyTask]] = defaultdict(dict)
    schedules: dict[object, object] = {}
    namesakes: dict[tuple[object, str], list[AnyTask]] = defaultdict(list)
    for task in tasks:
        cluster: object = task._client._transport.identity
        namesakes[cluster, task.name].append(task)
        if selected and task.queue not in selected:
            continue
        if not _is_same(task, queues[cluster, task.queue].setdefault(task.name, task)):
            raise InvalidRequestError(
                f"two tasks in queue {task.queue} have the name {task.name}: rename one, or pass name=NAME"
            )
        for name, settings in task._schedules:
            if schedules.setdefault((cluster, name), settings) != settings:
                raise InvalidRequestError(f"two schedules have the name {name}: rename one")
    undeclared = sorted({*selected} - {task.queue for task in tasks})
    for (cluster, name), (task, *others) in namesakes.items():
        if all(_is_same(task, other) for other in others):
            for queue in [queue for each, queue in queues if each == cluster] + undeclared:
                if len(queues[cluster, queue]) < _NAMES_MAX:
                    queues[cluster, queue].setdefault(name, task.options(queue=queue))
    if missing := {*undeclared} - {queue for _, queue in queues}:
        raise InvalidRequestError(f"no task can run in queue {min(missing)}: import your tasks first")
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


async def _declare(tasks: list[AnyTask]) -> None:
    """Creates the tasks' queue and saves their schedules. Only a change needs the `alter` permission."""
    await tasks[0]._create_queue()
    schedules = AsyncSchedules(tasks[0]._client._transport)
    for task in tasks:
        for name, settings in task._schedules:
            with suppress(NotFoundError):
                if (await schedules.get(name)).settings == settings:
                    continue
            try:
                await schedules.set(name, **settings)
            except InvalidRequestError as error:
                raise InvalidRequestError(
                    f"cannot save schedule {name}: {error}", error.status, error.type
                ) from error
