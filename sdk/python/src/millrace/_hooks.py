"""Hooks, which run around each attempt at a task."""

import inspect
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager
from typing import Any

from ._job import LeasedJob
from ._runner import logger

Hook = Callable[[LeasedJob], Iterator[None] | AsyncIterator[None]]


class Hooks:
    """Nested generators. They can replace a task's exception, but cannot change whether it succeeded."""

    def __init__(self) -> None:
        self._blocking: list[Callable[[LeasedJob], Any]] = []
        self._async: list[Callable[[LeasedJob], Any]] = []

    def add(self, hook: Callable[[LeasedJob], Any]) -> None:
        if inspect.isasyncgenfunction(hook):
            self._async.append(asynccontextmanager(hook))
        elif inspect.isgeneratorfunction(hook):
            self._blocking.append(contextmanager(hook))
        else:
            raise TypeError("a hook must be a generator function: add `yield` where the task should run")

    @contextmanager
    def around(self, job: LeasedJob) -> Iterator[None]:
        """Runs a block in the synchronous hooks."""

        def leave(scope: Any) -> Callable[..., None]:
            def on_exit(*details: Any) -> None:
                with _keeping_success(job, details[1]):
                    scope.__exit__(*details)

            return on_exit

        with ExitStack() as stack:
            for hook in self._blocking:
                scope = hook(job)
                scope.__enter__()
                stack.push(leave(scope))
            yield

    @asynccontextmanager
    async def around_async(self, job: LeasedJob) -> AsyncIterator[None]:
        """Runs a block in the async hooks."""

        def leave(scope: Any) -> Callable[..., Any]:
            async def on_exit(*details: Any) -> None:
                with _keeping_success(job, details[1]):
                    await scope.__aexit__(*details)

            return on_exit

        async with AsyncExitStack() as stack:
            for hook in self._async:
                scope = hook(job)
                await scope.__aenter__()
                stack.push_async_exit(leave(scope))
            yield


@contextmanager
def _keeping_success(job: LeasedJob, task_error: BaseException | None) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if task_error is not None:
            raise
        logger.exception("a hook failed after job %s had succeeded", job.id)
        job.log(f"a hook failed after the task had succeeded: {error!r}")
