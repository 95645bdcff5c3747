"""Tasks: functions that are enqueued with their own arguments."""

import copy
import inspect
import re
import sys
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from functools import update_wrapper
from itertools import takewhile
from pathlib import Path
from typing import Any, Generic, ParamSpec, TypeVar, overload

from typing_extensions import Format, Self, Unpack

from ._bridge import block_on
from ._codec import JsonObject, Unstorable, json_copy, milliseconds, present, settings_body
from ._django import on_commit
from ._hints import CONVERSION_ERRORS, check_same, from_json, hints_of
from ._hooks import Hook, Hooks
from ._job import LeasedJob
from ._options import JobOptions, check_names
from ._outbox import AsyncOutbox, Outbox
from ._services import AsyncJobs, AsyncQueues
from ._transport import Transport
from ._writes import job_body
from .errors import (
    InvalidPayloadError,
    InvalidRequestError,
    JobFailedError,
    QueueNotFoundError,
)
from .models import EnqueuedJob, NewJob
from .settings import Duration, Key, ScheduleChanges, ScheduleOptionChanges, ScheduleTarget

DEFAULT_QUEUE = "default"
# From Python 3.14, a signature evaluates the hints, which fails for those under TYPE_CHECKING.
_LAZY_HINTS: dict[str, Any] = {"annotation_format": Format.FORWARDREF} if sys.version_info >= (3, 14) else {}
_ADVICE = "use a type hint that identifies it and is imported at runtime, or use plain JSON values"

P = ParamSpec("P")
R = TypeVar("R", covariant=True)
T = TypeVar("T")
H = TypeVar("H", bound=Hook)

declared_tasks: list["Task[..., Any]"] = []
"""Every task of this process, for the worker command."""


def _name_of(function: Callable[..., object]) -> str:
    """Returns `module.function`, with the module's name as another process would import it."""
    name = getattr(function, "__qualname__", "<unnamed>")
    if "<" in name:
        raise TypeError(
            f"the task {name} is not a module-level function, so its name may not be unique: "
            "pass name=NAME, or use functools.wraps in your decorator"
        )
    module = function.__module__
    if module in ("__main__", "__mp_main__"):
        main = sys.modules[module]
        if main.__spec__:
            module = main.__spec__.name
        elif file := getattr(main, "__file__", None):
            script = Path(file).absolute()
            packages = list(takewhile(lambda each: (each / "__init__.py").exists(), script.parents))
            module = ".".join(each.stem for each in [*reversed(packages), script])
    return f"{module}.{name}"


class Task(Generic[P, R]):
    """A function that workers can run as a job. Create it with `@client.task`. A call runs it directly."""

    def __init__(
        self,
        client: "TaskDeclarations",
        function: Callable[P, R],
        name: str,
        queues: Sequence[str],
        options: JobOptions,
    ) -> None:
        check_names(options, JobOptions)
        update_wrapper(self, function)
        self.name = name
        """The name of the task's jobs."""
        self.queue = queues[0]
        """The name of the queue that receives the task's calls."""
        self._queues = queues
        self._client = client
        self._jobs = AsyncJobs(client._transport)
        self._function = function
        self._is_async = inspect.iscoroutinefunction(function)
        self._signature = inspect.signature(function, **_LAZY_HINTS)
        self._job_options = options
        self._keys: JsonObject = {}
        self._schedules: list[tuple[str, ScheduleChanges]] = []

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return self._function(*args, **kwargs)

    def options(
        self,
        *,
        queue: str | None = None,
        idempotency_key: Key | None = None,
        ordering_key: Key | None = None,
        **options: Unpack[JobOptions],
    ) -> Self:
        """Returns this task with options of `jobs.enqueue`, as in `task.options(delay=60).enqueue(7)`.

        `queue` must be one of those in the task's decorator. Otherwise, this raises `InvalidRequestError`.
        """
        check_names(options, JobOptions)
        if queue not in (None, *self._queues):
            advice = f"pass queue={[*self._queues, queue]} to its decorator"
            raise InvalidRequestError(f"task {self.name} cannot run in queue {queue}: {advice}")
        task = copy.copy(self)
        if queue not in (None, self.queue):
            task.queue, task._schedules = str(queue), []
        # A time for this call replaces the task's delay, and the reverse.
        unscheduled: JobOptions = {"delay": 0, "run_at": None} if options.keys() & {"delay", "run_at"} else {}
        task._job_options = self._job_options | unscheduled | options
        task._keys = self._keys | present(idempotency_key=idempotency_key, ordering_key=ordering_key)
        return task

    def new_job(self, /, *args: P.args, **kwargs: P.kwargs) -> NewJob:
        """Returns a call as a job for `jobs.enqueue_many`. Raises `TypeError` if the arguments do not fit."""
        return self._job(args, kwargs, allowed_key=None)

    def _job(self, args: Any, kwargs: Any, allowed_key: str | None = "idempotency_key") -> NewJob:
        if self._keys.keys() - {allowed_key}:
            raise TypeError("idempotency_key works only with enqueue, and ordering_key only with enqueue_in")
        payload: JsonObject = {}
        sent = self._signature.bind(*args, **kwargs).arguments
        for name, value in sent.items():
            is_rest = self._signature.parameters[name].kind is inspect.Parameter.VAR_KEYWORD
            if is_rest and (taken := value.keys() & (self._signature.parameters.keys() - {name})):
                raise TypeError(f"the keyword {min(taken)} is also a parameter of {self.name}: rename one")
            payload |= value if is_rest else {name: value}
        payload = json_copy(payload, "payload")
        try:
            received, hints = self._arguments(payload).arguments, self._hints
            for name, value in sent.items():
                check_same(hints.get(name, Any), value, received[name], f"argument {name}")
        except (InvalidPayloadError, *CONVERSION_ERRORS) as error:
            raise InvalidRequestError(f"cannot enqueue {self.name}: {error}: {_ADVICE}") from error
        return NewJob(payload, name=self.name, **self._job_options)

    def enqueue(self, /, *args: P.args, **kwargs: P.kwargs) -> "TaskJob[R]":
        """Stores a job that calls the function with these arguments. Creates the queue if it is missing.

        Raises `InvalidRequestError` if the function would not receive an argument unchanged.
        """
        return block_on(self._enqueue(self._job(args, kwargs)))

    async def enqueue_async(self, /, *args: P.args, **kwargs: P.kwargs) -> "TaskJob[R]":
        """Like `enqueue`, for asyncio."""
        return await self._enqueue(self._job(args, kwargs))

    def enqueue_on_commit(self, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Enqueues when Django's transaction commits, or at once outside one. A rollback discards the job."""
        job = self._job(args, kwargs)
        on_commit(lambda: block_on(self._enqueue(job)), "default")

    def enqueue_in(self, connection: object, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Enqueues in a connection's transaction, through `client.outbox`. A worker creates the queue."""
        job = self._job(args, kwargs, "ordering_key")
        Outbox(connection).jobs.enqueue(self.queue, **vars(job), **self._keys)

    async def enqueue_in_async(self, connection: object, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Like `enqueue_in`, for an async connection."""
        job = self._job(args, kwargs, "ordering_key")
        await AsyncOutbox(connection).jobs.enqueue(self.queue, **vars(job), **self._keys)

    async def _enqueue(self, new_job: NewJob) -> "TaskJob[R]":
        try:
            job = await self._jobs.enqueue(self.queue, **vars(new_job), **self._keys)
        except QueueNotFoundError:
            await self._create_queue()
            job = await self._jobs.enqueue(self.queue, **vars(new_job), **self._keys)
        return TaskJob(job.id, job.duplicate, self)

    async def _create_queue(self) -> None:
        await AsyncQueues(self._client._transport)._create_if_missing(self.queue)

    def schedule(
        self: "Task[..., Any]",
        name: str,
        pattern: str | timedelta = "",  # Required. The default lets Celery's `schedule=` reach the check.
        kwargs: Mapping[str, object] | None = None,
        **options: Unpack[ScheduleOptionChanges],
    ) -> None:
        """Declares a periodic call, by a cron pattern or an interval. Sends no request.

        Each worker of the task saves the schedule when it starts. It stays until you delete it.
        """
        if problems := "; ".join(_schedule_problems(name, pattern, options)):
            raise InvalidRequestError(f"invalid schedule {name!r}: {problems}")
        check_names(options, ScheduleOptionChanges)
        if isinstance(pattern, timedelta):
            pattern = f"@every {milliseconds(pattern) / 1000:.15g}s"
        job = (
            {"priority": 0}
            | job_body(replace(self.new_job(**(kwargs or {})), debounce=False))
            | {"queue": self.queue}
        )
        target = {key: value for key, value in job.items() if key in ScheduleTarget.__annotations__}
        self._schedules.append((name, settings_body({**options, "pattern": pattern, "target": target})))

    @property
    def _hints(self) -> dict[str, Any]:
        """The hints of the bound arguments, in which `*args` is a tuple and `**kwargs` a dict."""
        hints = dict(hints_of(self._function))
        for name, parameter in self._signature.parameters.items():
            hint: Any = hints.get(name, Any)
            if parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
                hints[name] = dict[str, hint] if parameter.kind is parameter.VAR_KEYWORD else tuple[hint, ...]
        return hints

    def _run(self, job: LeasedJob) -> Any:
        call = self._arguments({} if job.payload is None else job.payload)

        async def run_async() -> object:
            function: Any = self._function
            return self._checked(await function(*call.args, **call.kwargs))

        return run_async() if self._is_async else self._checked(self._function(*call.args, **call.kwargs))

    def _checked(self, result: object) -> object:
        """Never raises, because that would repeat a finished task."""
        hint = self._hints.get("return", Any)
        if hint is not Any and result is not None:
            try:
                check_same(
                    hint, result, from_json(hint, json_copy(result, "result")), "it", allows_plain=True
                )
            except InvalidRequestError:
                pass  # The worker reports a result without a JSON form.
            except Exception as error:
                return Unstorable(f"{error}: {_ADVICE}")
        return result

    def _arguments(self, payload: object) -> inspect.BoundArguments:
        def misfit(problem: str) -> InvalidPayloadError:
            parameters = ", ".join(self._signature.parameters)
            return InvalidPayloadError(f"the payload does not fit {self.name}({parameters}): {problem}")

        if not isinstance(payload, dict):
            raise misfit("it must be a JSON object with the arguments by name")
        rest, call, hints = dict(payload), self._signature.bind_partial(), self._hints
        call.apply_defaults()
        for name, parameter in self._signature.parameters.items():
            try:
                if parameter.kind is parameter.VAR_KEYWORD:
                    call.arguments[name], rest = from_json(hints[name], rest), {}
                elif name in rest:
                    call.arguments[name] = from_json(hints.get(name, Any), rest.pop(name))
            except CONVERSION_ERRORS as error:
                raise misfit(f"argument {name} is invalid: {error}") from error
            if name not in call.arguments:
                raise misfit(f"argument {name} is missing")
        if rest:
            raise misfit(f"argument {min(rest)} is unknown")
        return call


@dataclass(frozen=True)
class TaskJob(EnqueuedJob, Generic[R]):
    """An enqueued call of a task."""

    _task: Task[..., R] = field(repr=False)

    @overload
    def result(self: "TaskJob[Coroutine[Any, Any, T]]", timeout: Duration | None = None) -> T: ...
    @overload
    def result(self, timeout: Duration | None = None) -> R: ...
    def result(self, timeout: Duration | None = None) -> Any:
        """Waits for the job, and returns its result as the type that the task's return hint declares.

        Raises `JobFailedError` if the job has no result, and `TimeoutError` after `timeout` s.
        """
        return block_on(self.result_async(timeout))

    @overload
    async def result_async(self: "TaskJob[Coroutine[Any, Any, T]]", timeout: Duration | None = None) -> T: ...
    @overload
    async def result_async(self, timeout: Duration | None = None) -> R: ...
    async def result_async(self, timeout: Duration | None = None) -> Any:
        """Like `result`, for asyncio."""
        job = await self._task._jobs.wait_for(self._task.queue, self.id, timeout=timeout)
        if job.state != "completed":
            detail = f"failed: {job.error}" if job.state == "failed" else "was cancelled"
            raise JobFailedError(f"job {job.id} in queue {job.queue} {detail}")
        return from_json(self._task._hints.get("return"), job.result)


class TaskDeclarations:
    """The task decorators of both clients."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._hooks = Hooks()

    @overload
    def task(self, function: Callable[P, T], /) -> Task[P, T]: ...
    @overload
    def task(
        self,
        /,
        *,
        name: str | None = None,
        queue: str | Sequence[str] = DEFAULT_QUEUE,
        **options: Unpack[JobOptions],
    ) -> Callable[[Callable[P, T]], Task[P, T]]: ...
    def task(
        self,
        function: Callable[..., Any] | None = None,
        /,
        *,
        name: str | None = None,
        queue: str | Sequence[str] = DEFAULT_QUEUE,
        **options: Unpack[JobOptions],
    ) -> Any:
        """Turns a synchronous or async function into a `Task`. Sends no request.

        `name` identifies the task in its queue. Default: `module.function`. `options` are the defaults for
        its jobs, such as `retry` and `timeout`. If `queue` is a list, a call goes to the first, unless
        `Task.options` chooses another.
        """
        check_names(options, JobOptions)
        if not (queues := [queue] if isinstance(queue, str) else list(queue)):
            raise InvalidRequestError("the list of queues is empty: pass at least one")

        def declare(function: Callable[P, T]) -> Task[P, T]:
            task = Task(self, function, name or _name_of(function), queues, options)
            declared_tasks.append(task)
            return task

        return declare if function is None else declare(function)

    def around_task(self, hook: H) -> H:
        """Registers a generator that receives each job of this client's tasks. The task runs at its `yield`.

        An exception before the `yield` fails the attempt. One after a successful task is only logged.
        """
        self._hooks.add(hook)
        return hook

    def _tasks(self) -> list[Task[..., Any]]:
        return [task for task in declared_tasks if task._client is self]


def _schedule_problems(name: object, pattern: object, options: Mapping[str, object]) -> Iterator[str]:
    """Yields the fix for each mistake, because an entry from Celery beat usually has several."""
    valid_name = re.sub(r"[^A-Za-z0-9._-]+", "-", str(name)).lstrip(".")[:200] or "report"
    if name != valid_name:
        yield (
            f"rename it, for example to {valid_name!r} (up to 200 letters, digits, dots, hyphens and"
            " underscores, not starting with a dot)"
        )
    if "schedule" in options:
        yield "replace the key 'schedule' with 'pattern'"
        pattern = pattern or options["schedule"]
    if isinstance(pattern, int | float):
        yield f"replace {pattern} with timedelta(seconds={pattern:.15g})"
    elif pattern is None or (isinstance(pattern, str) and not pattern):
        yield "set 'pattern' to a cron string or a timedelta"
    elif not isinstance(pattern, str | timedelta):
        yield f"replace {pattern!r} with a cron string, such as '0 9 * * MON', or a timedelta"
