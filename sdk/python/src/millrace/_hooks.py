"""Hooks, which run around each attempt at a task."""

import inspect
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, ExitStack
from typing import Any

from ._job import LeasedJob
from ._runner import logger
from ._scopes import async_scope, scope

Hook = Callable[[LeasedJob], Iterator[None] | AsyncIterator[None]]


class Hooks:
    """Nested generators. They can replace a task's exception, but cannot change whether it succeeded."""

    def __init__(self) -> None:
        self._blocking: list[Callable[[LeasedJob], Any]] = []
        self._async: list[Callable[[LeasedJob], Any]] = []

    def add(self, hook: Callable[[LeasedJob], Any]) -> None:
        if inspect.isasyncgenfunction(hook):
            self._async.append(async_scope(hook))
        elif inspect.isgeneratorfunction(hook):
            self._blocking.append(scope(hook))
        else:
            raise TypeError("a hook must be a generator function: add `yield` where the task should run")

    @scope
    def around(self, job: LeasedJob) -> Iterator[None]:
        """Runs a block in the synchronous hooks."""

        def leave(entered: Any) -> Callable[..., None]:
            def on_exit(*details: Any) -> None:
                with _keeping_success(job, details[1]):
                    entered.__exit__(*details)

            return on_exit

        with ExitStack() as stack:
            for hook in self._blocking:
                entered = hook(job)
                entered.__enter__()
                stack.push(leave(entered))
            yield

    @async_scope
    async def around_async(self, job: LeasedJob) -> AsyncIterator[None]:
        """Runs a block in the async hooks."""

        def leave(entered: Any) -> Callable[..., Any]:
            async def on_exit(*details: Any) -> None:
                with _keeping_success(job, details[1]):
                    await entered.__aexit__(*details)

            return on_exit

        async with AsyncExitStack() as stack:
            for hook in self._async:
                entered = hook(job)
                await entered.__aenter__()
                stack.push_async_exit(leave(entered))
            yield


@scope
def _keeping_success(job: LeasedJob, task_error: BaseException | None) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if task_error is not None:
            raise
        logger.exception("a hook failed after job %s had succeeded", job.id)
        job.log(f"a hook failed after the task had succeeded: {error!r}")
