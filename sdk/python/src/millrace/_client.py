"""The two clients."""

from collections.abc import Sequence

from typing_extensions import Self, Unpack

from ._bridge import block_on
from ._locks import AsyncLocks
from ._options import ClientOptions
from ._services import AsyncCounters, AsyncJobs, AsyncLimits, AsyncQueues, AsyncSchedules, AsyncWebhooks
from ._sync import Counters, Jobs, Limits, Locks, Queues, Schedules, Webhooks
from ._tasks import TaskDeclarations
from ._transport import Transport


class AsyncMillrace(TaskDeclarations):
    """The asyncio client. Create one and share it between tasks.

    `urls` is one broker's HTTP URL, or several for failover. Default: the comma-separated URLs in
    `$MILLRACE_URL`, or `http://127.0.0.1:9644`. To authenticate, pass `token` (an API key or a JWT), or
    `username` and `password`. The client connects on its first call.
    """

    def __init__(self, urls: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        self._transport = Transport(urls, options)
        self.limits = AsyncLimits(self._transport)
        self.counters = AsyncCounters(self._transport)
        self.locks = AsyncLocks(self._transport)
        self.queues = AsyncQueues(self._transport)
        self.jobs = AsyncJobs(self._transport)
        self.schedules = AsyncSchedules(self._transport)
        self.webhooks = AsyncWebhooks(self._transport)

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
    `username` and `password`. The client connects on its first call.
    """

    def __init__(self, urls: str | Sequence[str] | None = None, **options: Unpack[ClientOptions]) -> None:
        self._inner = AsyncMillrace(urls, **options)
        self._transport = self._inner._transport
        self.limits = Limits(self._inner.limits)
        self.counters = Counters(self._inner.counters)
        self.locks = Locks(self._inner.locks)
        self.queues = Queues(self._inner.queues)
        self.jobs = Jobs(self._inner.jobs)
        self.schedules = Schedules(self._inner.schedules)
        self.webhooks = Webhooks(self._inner.webhooks)

    def close(self) -> None:
        """Stops workers and elections without a grace period, fails pending calls, and disconnects."""
        block_on(self._inner.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
