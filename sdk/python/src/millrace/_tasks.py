"""Tasks: functions that are enqueued with their own arguments. Each task has one queue."""

import asyncio
import copy
import inspect
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from functools import cached_property, update_wrapper
from typing import Any, Generic, ParamSpec, TypeVar, overload

from typing_extensions import Self, Unpack, get_type_hints

from ._bridge import block_on, in_thread
from ._codec import JsonObject
from ._hints import CONVERSION_ERRORS, from_json
from ._job import LeasedJob
from ._options import JobOptions, WorkerOptions, check_names
from ._services import AsyncJobs, AsyncQueues
from ._sync import Worker
from ._transport import Transport
from ._worker import AsyncWorker
from .errors import InvalidPayloadError, JobFailedError, QueueNotFoundError
from .models import EnqueuedJob
from .settings import QueueSettings

P = ParamSpec("P")
R = TypeVar("R", covariant=True)
T = TypeVar("T")

declared_tasks: list["Task[..., Any]"] = []
"""Every task of this process, for the worker command."""


class Task(Generic[P, R]):
    """A function that workers can run as a job. Create it with `@client.task`. A call runs it directly."""

    def __init__(
        self,
        transport: Transport,
        function: Callable[P, R],
        queue: str | None,
        worker: WorkerOptions,
        settings: QueueSettings,
    ) -> None:
        update_wrapper(self, function)
        self.queue = queue or function.__name__
        """The name of the task's queue."""
        self._transport = transport
        self._jobs = AsyncJobs(transport)
        self._function = function
        self._signature = inspect.signature(function)
        self._worker_options = worker
        self._settings = settings
        self._job_options: JobOptions = {}

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return self._function(*args, **kwargs)

    def options(self, **options: Unpack[JobOptions]) -> Self:
        """Returns this task with options of `jobs.enqueue`, as in `task.options(delay=60).enqueue(7)`."""
        check_names(options, JobOptions)
        task = copy.copy(self)
        task._job_options = self._job_options | options
        return task

    def payload(self, /, *args: P.args, **kwargs: P.kwargs) -> JsonObject:
        """Returns the payload of a call: its arguments by name. Raises `TypeError` if they do not fit."""
        payload: JsonObject = {}
        for name, value in self._signature.bind(*args, **kwargs).arguments.items():
            is_rest = self._signature.parameters[name].kind is inspect.Parameter.VAR_KEYWORD
            payload |= value if is_rest else {name: value}
        return payload

    def enqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> "TaskJob[R]":
        """Stores a job that calls the function with these arguments. Creates the queue if it is missing."""
        return block_on(self.enqueue_async(*args, **kwargs))

    async def enqueue_async(self, /, *args: P.args, **kwargs: P.kwargs) -> "TaskJob[R]":
        """Like `enqueue`, for asyncio."""
        payload = self.payload(*args, **kwargs)
        try:
            job = await self._jobs.enqueue(self.queue, payload, **self._job_options)
        except QueueNotFoundError:
            await self.declare_queue_async()
            job = await self._jobs.enqueue(self.queue, payload, **self._job_options)
        return TaskJob(job.id, job.duplicate, self)

    def declare_queue(self) -> None:
        """Creates the queue, or applies the decorator's settings to it. Its other settings are kept."""
        block_on(self.declare_queue_async())

    async def declare_queue_async(self) -> None:
        """Like `declare_queue`, for asyncio."""
        queues = AsyncQueues(self._transport)
        try:
            current = (await queues.get(self.queue)).settings
        except QueueNotFoundError:
            current = None
        # Without a change, the caller needs no permission to alter the queue.
        if (settings := (current or {}) | self._settings) != current:
            await queues.set(self.queue, **settings)

    def worker(self, **options: Unpack[WorkerOptions]) -> Worker:
        """Creates a worker for a synchronous task. Start it with `run` or `with`. It declares the queue."""
        if inspect.iscoroutinefunction(self._function):
            raise TypeError(f"task {self.queue} is an async function: use async_worker")
        return Worker(self.async_worker(**options))

    def async_worker(self, **options: Unpack[WorkerOptions]) -> AsyncWorker:
        """Like `worker`, for `async with`. An async task runs in the event loop, others in threads."""
        _ = self._hints  # An unresolvable hint fails here, not in each job.

        async def run_async(job: LeasedJob) -> object:
            return await self._run(job)

        handler = run_async if inspect.iscoroutinefunction(self._function) else in_thread(self._run)
        return AsyncWorker(
            self._transport, self.queue, handler, self._worker_options | options, self.declare_queue_async
        )

    @cached_property
    def _hints(self) -> dict[str, Any]:
        """Resolved on first use, so that a hint can name a class that is defined later."""
        return get_type_hints(self._function)

    def _run(self, job: LeasedJob) -> Any:
        call = self._arguments({} if job.payload is None else job.payload)
        result = self._function(*call.args, **call.kwargs)
        if asyncio.iscoroutine(result) and not inspect.iscoroutinefunction(self._function):
            result.close()
            raise TypeError(f"task {self.queue} returned a coroutine: define it with `async def`")
        return result

    def _arguments(self, payload: object) -> inspect.BoundArguments:
        problem = f"the payload does not fit {self.queue}({', '.join(self._signature.parameters)})"
        if not isinstance(payload, dict):
            raise InvalidPayloadError(f"{problem}: it must be a JSON object with the arguments by name")
        rest, call = dict(payload), self._signature.bind_partial()
        call.apply_defaults()
        for name, parameter in self._signature.parameters.items():
            hint: Any = self._hints.get(name, Any)
            try:
                if parameter.kind is parameter.VAR_KEYWORD:
                    call.arguments[name], rest = from_json(dict[str, hint], rest), {}
                elif name in rest:
                    hint = list[hint] if parameter.kind is parameter.VAR_POSITIONAL else hint
                    call.arguments[name] = from_json(hint, rest.pop(name))
            except CONVERSION_ERRORS as error:
                raise InvalidPayloadError(f"{problem}: argument {name} is invalid: {error}") from error
            if name not in call.arguments:
                raise InvalidPayloadError(f"{problem}: argument {name} is missing")
        if rest:
            raise InvalidPayloadError(f"{problem}: argument {min(rest)} is unknown")
        return call


@dataclass(frozen=True)
class TaskJob(EnqueuedJob, Generic[R]):
    """An enqueued call of a task."""

    _task: Task[..., R] = field(repr=False)

    @overload
    def result(self: "TaskJob[Coroutine[Any, Any, T]]", timeout: float | None = None) -> T: ...
    @overload
    def result(self, timeout: float | None = None) -> R: ...
    def result(self, timeout: float | None = None) -> Any:
        """Waits for the job, and returns its result as the type that the task's return hint declares.

        Raises `JobFailedError` if the job failed or was cancelled, and `TimeoutError` after `timeout` s.
        """
        return block_on(self.result_async(timeout))

    @overload
    async def result_async(self: "TaskJob[Coroutine[Any, Any, T]]", timeout: float | None = None) -> T: ...
    @overload
    async def result_async(self, timeout: float | None = None) -> R: ...
    async def result_async(self, timeout: float | None = None) -> Any:
        """Like `result`, for asyncio."""
        job = await self._task._jobs.wait_for(self._task.queue, self.id, timeout=timeout)
        if job.state != "completed":
            detail = f"failed: {job.error}" if job.state == "failed" else "was cancelled"
            raise JobFailedError(f"job {job.id} in queue {job.queue} {detail}")
        return from_json(self._task._hints.get("return"), job.result)


class TaskDeclarations:
    """The `task` decorator of both clients."""

    _transport: Transport

    @overload
    def task(self, function: Callable[P, T], /) -> Task[P, T]: ...
    @overload
    def task(
        self,
        /,
        *,
        queue: str | None = None,
        worker: WorkerOptions | None = None,
        **settings: Unpack[QueueSettings],
    ) -> Callable[[Callable[P, T]], Task[P, T]]: ...
    def task(
        self,
        function: Callable[..., Any] | None = None,
        /,
        *,
        queue: str | None = None,
        worker: WorkerOptions | None = None,
        **settings: Unpack[QueueSettings],
    ) -> Any:
        """Turns a synchronous or async function into a `Task`. Sends no request.

        `queue` names the task's own queue. Default: the function's name. `settings` are those of
        `queues.set`, such as `retry` and `timeout_ms`. `worker` has the options of `jobs.worker`.
        """
        check_names(settings, QueueSettings)
        check_names(worker or {}, WorkerOptions)

        def declare(function: Callable[P, T]) -> Task[P, T]:
            task = Task(self._transport, function, queue, worker or {}, settings)
            declared_tasks.append(task)
            return task

        return declare if function is None else declare(function)
