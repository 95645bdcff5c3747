"""The two clients."""

from collections.abc import Sequence

from typing_extensions import Self, Unpack

from ._bridge import block_on, block_on_loop, has_background_loop
from ._locks import AsyncLocks
from ._options import ClientOptions, WorkerOptions
from ._outbox import AsyncOutbox, Outbox
from ._services import (
    AsyncCounters,
    AsyncJobs,
    AsyncLimits,
    AsyncQueues,
    AsyncRecords,
    AsyncSchedules,
    AsyncWebhooks,
)
from ._sync import Counters, Jobs, Limits, Locks, Queues, Records, Schedules, Webhooks, Worker
from ._task_workers import task_workers
from ._tasks import DEFAULT_QUEUE, TaskDeclarations
from ._transport import Transport
from ._worker import AsyncWorker


class AsyncMillrace(TaskDeclarations):
    """The asyncio client. Create one and share it between tasks.

    `urls` is one broker's HTTP URL, or several for failover. Default: the comma-separated URLs in
    `$MILLRACE_URL`, or `http://127.0.0.1:9644`. To authenticate, pass `token` (an API key or a JWT), or
    `username` and `password`. For the brokers in `$MILLRACE_URL`, these and the CA default to the variables
    that `millrace user create --preset` prints. The client connects on its first call.
    """

    def __init__(self, urls: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        super().__init__(Transport(urls, options))
        self._transport.uses_socket = True
        self.limits = AsyncLimits(self._transport)
        self.counters = AsyncCounters(self._transport)
        self.locks = AsyncLocks(self._transport)
        self.queues = AsyncQueues(self._transport)
        self.jobs = AsyncJobs(self._transport)
        self.schedules = AsyncSchedules(self._transport)
        self.webhooks = AsyncWebhooks(self._transport)
        self.records = AsyncRecords(self._transport)

    def outbox(self, connection: object) -> AsyncOutbox:
        """Returns calls that insert outbox rows in your PostgreSQL transaction. They never commit.

        `connection` is a connection of asyncpg, or an async one of psycopg 3 or SQLAlchemy.
        A call raises `InvalidRequestError` if it is not in a transaction.
        """
        return AsyncOutbox(connection)

    def task_worker(self, queue: str = DEFAULT_QUEUE, **options: Unpack[WorkerOptions]) -> AsyncWorker:
        """Creates a worker for this client's tasks in one queue. Start it with `run` or `async with`."""
        return task_workers(self._tasks(), [queue], options)[0]

    async def close(self) -> None:
        """Stops workers and elections without a grace period, fails pending calls, and disconnects."""
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class Millrace(TaskDeclarations):
    """The synchronous client. Create one and share it between threads. It also works after a fork.

    `urls` is one broker's HTTP URL, or several for failover. Default: the comma-separated URLs in
    `$MILLRACE_URL`, or `http://127.0.0.1:9644`. To authenticate, pass `token` (an API key or a JWT), or
    `username` and `password`. For the brokers in `$MILLRACE_URL`, these and the CA default to the variables
    that `millrace user create --preset` prints. The client connects on its first call.
    """

    def __init__(self, urls: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        self._inner = AsyncMillrace(urls, **options)
        super().__init__(self._inner._transport)
        self._transport.uses_socket = False
        self.limits = Limits(self._inner.limits)
        self.counters = Counters(self._inner.counters)
        self.locks = Locks(self._inner.locks)
        self.queues = Queues(self._inner.queues)
        self.jobs = Jobs(self._inner.jobs)
        self.schedules = Schedules(self._inner.schedules)
        self.webhooks = Webhooks(self._inner.webhooks)
        self.records = Records(self._inner.records)

    def outbox(self, connection: object) -> Outbox:
        """Returns calls that insert outbox rows in your PostgreSQL transaction. They never commit.

        `connection` is a connection or cursor of psycopg or Django, or a SQLAlchemy session or connection.
        A call raises `InvalidRequestError` if it is not in a transaction.
        """
        return Outbox(connection)

    def task_worker(self, queue: str = DEFAULT_QUEUE, **options: Unpack[WorkerOptions]) -> Worker:
        """Creates a worker for this client's tasks in one queue. Start it with `run` or `with`."""
        tasks = [task for task in self._tasks() if queue in task._queues]
        for task in tasks:
            if task._is_async:
                raise TypeError(
                    f"task {task.name} is an async function: use AsyncMillrace or millrace-worker"
                )
        return Worker(task_workers(tasks, [queue], options)[0])

    def close(self) -> None:
        """Stops workers and elections without a grace period, fails pending calls, and disconnects."""
        (block_on_loop if has_background_loop() else block_on)(self._inner.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
