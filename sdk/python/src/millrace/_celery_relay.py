"""The process that takes a Celery worker's jobs and renews their leases (ADR 127).

It runs no task code, so a task that holds the GIL or never yields to gevent keeps its lease. It is outside
the `celery` package, so that it starts without importing Celery.

Standard input is a socket to the worker, with one JSON object per line. The first line has `urls`, `options`
and `lease`. Then the worker sends:

- `{"queues": [...], "prefetch": N}`: which queues to consume, and how many unacknowledged jobs to hold.
- `{"tag": T, "acknowledge": true | false}`: a slot is free for the task. Store its start, and with `true`
  also that it must never start again.
- `{"tag": T, "report": {...}}`: the outcome of a job.
- `{"close": true}`: exit once every job has its outcome.

The relay sends:

- `{"tag": T, "queue": Q, "job": {...}}`: a leased job.
- `{"tag": T, "withdraw": "lost" | "cancelled"}`: do not start this job.
- `{"tag": T, "start": true}`: the broker has stored the start, so the task may run.
- `{"warning": TEXT}`, or `{"error": [CLASS, DETAIL, STATUS, TYPE]}` if the worker must stop.
"""

import asyncio
import json
import os
import signal
import socket
import sys
import time
import uuid
from collections.abc import Callable, Coroutine
from contextlib import suppress
from dataclasses import dataclass
from itertools import count
from typing import Any

from ._codec import BODY_BYTES_MAX, JsonObject, encode, milliseconds
from ._lease import (
    LONG_POLL_SECONDS_MAX,
    LOST_FRACTION,
    RENEW_FRACTION,
    RETRY_FRACTION,
    default_owner,
    lease_policy,
)
from ._request import backoff, is_transient, path
from ._runner import AsyncRunner
from ._services import AsyncQueues
from ._transport import Transport
from .errors import MillraceError, PermissionDeniedError, QueueNotFoundError

# After the worker has exited or closed its connection: the time for the last reports.
FLUSH_SECONDS = 5
_BATCH_JOBS_MAX = 1000
# The least time between two takes that empty a queue. A stream of tasks then forms batches.
# Outcomes linger twice as long, so that they share a request with the starts of the next batch.
# A start does not linger, because a slot waits for it. Those that arrive during a request share the next one.
_LINGER_SECONDS = 0.01
RELEASE = {"action": "release", "safe_to_repeat": True}


@dataclass(eq=False)
class _Lease:
    tag: int
    id: str
    token: int
    renewed_at: float
    """When the last request that extended the lease was sent."""
    report: JsonObject | None = None
    """What the broker must learn without delay: an outcome, or a start."""
    is_acknowledged: bool = False
    is_withdrawn: bool = False

    @property
    def awaits_start(self) -> bool:
        return self.report is not None and "start" in self.report


class _Relay(AsyncRunner):
    def __init__(
        self, settings: JsonObject, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        super().__init__(Transport(settings["urls"], settings["options"]), stop_timeout=0)
        self._transport.uses_socket = True
        self._duration: float = settings["lease"]
        self._reader, self._writer = reader, writer
        self._events: list[bytes] = []
        self._parent = os.getppid()
        self._owner = f"{default_owner().rpartition(':')[0]}:{self._parent}:{uuid.uuid4().hex[:6]}"
        self._tags = count()
        self._leases: dict[int, _Lease] = {}
        self._by_queue: dict[str, dict[_Lease, None]] = {}
        """The queues that have a report loop. An idle queue has none, which every event would wake."""
        self._known_queues: set[str] = set()
        self._consumed: list[str] = []
        self._prefetch = 0
        self._unacknowledged = 0
        self._takes = 0
        """The number of takes whose outcome is unknown."""
        self._turn = asyncio.Lock()
        self._poll: asyncio.Task[tuple[JsonObject, float]] | None = None
        self._failing: set[str] = set()
        self._denied: set[str] = set()
        self._is_closed = False
        self._loops: set[asyncio.Task[None]] = set()

    async def _run(self) -> None:
        commands = asyncio.create_task(self._read_commands())
        commands.add_done_callback(self._notify)

        def has_ended() -> bool:
            # The children of a prefork pool inherit the socket, so it can outlive the worker.
            return commands.done() or os.getppid() != self._parent or (self._is_closed and is_idle())

        def is_idle() -> bool:
            return not self._leases and not self._takes

        while not has_ended():
            now = time.monotonic()
            for lease in self._leases.values():
                if now > lease.renewed_at + self._duration * LOST_FRACTION:
                    self._withdraw(lease, "lost")
            await self._within(self._duration * RETRY_FRACTION, has_ended)
        # The worker's jobs need not wait for their leases to expire. Its outcomes must arrive first.
        self._apply({"queues": [], "prefetch": 0})
        for lease in self._leases.values():
            if lease.awaits_start:
                lease.report = RELEASE
        await self._within(FLUSH_SECONDS, lambda: not any(lease.report for lease in self._leases.values()))
        for lease in self._leases.values():
            lease.report = lease.report or {"action": "abandon"}
        self._notify()
        await self._within(1, is_idle)

    async def _read_commands(self) -> None:
        with suppress(ConnectionError):
            while (line := await self._reader.readline()).endswith(b"\n"):
                self._apply(json.loads(line))
                self._notify()

    def _apply(self, command: JsonObject) -> None:
        if "close" in command:
            self._is_closed = True
        elif "queues" in command:
            prefetch = command["prefetch"] or _BATCH_JOBS_MAX
            if self._poll and (command["queues"] != self._consumed or prefetch < self._prefetch):
                self._poll.cancel()
            self._consumed, self._prefetch = command["queues"], prefetch
            for queue in {*self._consumed} - self._known_queues:
                self._known_queues.add(queue)
                self._start_loop(self._take_jobs(queue))
        elif lease := self._leases.get(command["tag"]):
            start = {"action": "renew", "start": True, "at_most_once": command.get("acknowledge")}
            lease.report = command.get("report", start)
            if command.get("acknowledge", True):
                self._acknowledge(lease)

    def _acknowledge(self, lease: _Lease) -> None:
        self._unacknowledged -= not lease.is_acknowledged
        lease.is_acknowledged = True

    def _free_slots(self, queue: str) -> int:
        return max(0, self._prefetch - self._unacknowledged) if queue in self._consumed else 0

    async def _take_jobs(self, queue: str) -> None:
        """Fills the free slots. If queues share them, an empty one waits for a job without holding a slot."""
        wait = {"max_jobs": 0, "wait_ms": milliseconds(LONG_POLL_SECONDS_MAX)}
        is_empty = False
        while True:
            await self._until(lambda: self._free_slots(queue))
            began_at = time.monotonic()
            try:
                if is_empty and self._consumed != [queue]:
                    response, _ = await self._send(queue, "take", lambda: {"owner": self._owner, **wait})
                    is_empty = not response["available"]
                elif is_empty := await self._take(queue):
                    await asyncio.sleep(began_at + _LINGER_SECONDS - time.monotonic())
            except PermissionDeniedError as error:
                # One `add_consumer` with a wrong name must not stop every worker.
                self._denied.add(queue)
                if self._consumed and self._denied >= {*self._consumed}:
                    raise
                self._write(warning=f"cannot consume queue {queue}; retrying in {self._duration} s: {error}")
                await asyncio.sleep(self._duration)
                self._denied.remove(queue)

    async def _take(self, queue: str) -> bool:
        """Returns whether the queue had fewer jobs than there are free slots."""
        request = {
            "owner": self._owner,
            "request_id": str(uuid.uuid4()),
            "lease_ms": milliseconds(self._duration),
            "prefetch": True,
        }
        async with self._turn:
            if not (slots := min(self._free_slots(queue), _BATCH_JOBS_MAX)):
                return False
            self._takes += 1
            take = asyncio.create_task(self._resolve_take(queue, {**request, "max_jobs": slots}))
            # The other queues do not wait for one whose leader is unavailable.
            await asyncio.wait([take], timeout=1)
        try:
            response, sent_at = await take
        finally:
            self._takes -= 1
        for job in response["jobs"]:
            if queue not in self._by_queue:
                self._by_queue[queue] = {}
                self._start_loop(self._report_jobs(queue))
            lease = _Lease(next(self._tags), job["id"], job["token"], sent_at)
            self._leases[lease.tag], self._by_queue[queue][lease] = lease, None
            self._unacknowledged += 1
            if queue in self._consumed:
                self._write(tag=lease.tag, queue=queue, job=job)
            else:
                self._apply({"tag": lease.tag, "report": RELEASE})
        self._notify()
        return len(response["jobs"]) < slots

    async def _resolve_take(self, queue: str, request: JsonObject) -> tuple[JsonObject, float]:
        """A worker's only queue waits with its slots, so the commit that enqueues a job also leases it."""
        if self._consumed == [queue]:
            # A lease counts from when the request was sent, so the wait must be a small part of the lease.
            wait = {"wait_ms": milliseconds(min(self._duration / 4, LONG_POLL_SECONDS_MAX))}
            self._poll = asyncio.create_task(self._send(queue, "take", lambda: request | wait))
            with suppress(asyncio.CancelledError):
                return await self._poll
            if queue in self._failing:
                return {"jobs": []}, 0  # An outage must not delay the exit of an idle worker.
        # After a cancelled poll, this returns the jobs that it has leased.
        return await self._send(
            queue, "take", lambda: request if queue in self._consumed else {**request, "max_jobs": 0}
        )

    async def _report_jobs(self, queue: str) -> None:
        """Sends outcomes and renewals, one request at a time. Renews a lease until the broker rejects it."""
        leases = self._by_queue[queue]
        batch: list[tuple[_Lease, JsonObject | None]] = []

        def due() -> list[_Lease]:
            renewed_before = time.monotonic() - self._duration * RENEW_FRACTION
            return [lease for lease in leases if lease.report or lease.renewed_at < renewed_before]

        def request() -> JsonObject:
            batch.clear()
            reports, size = [], 0
            for lease in sorted(due(), key=lambda lease: lease.renewed_at)[:_BATCH_JOBS_MAX]:
                batch.append((lease, lease.report))
                reports.append(
                    {"id": lease.id, "token": lease.token, "action": "renew", **(lease.report or {})}
                )
                if (size := size + len(json.dumps(reports[-1]))) > BODY_BYTES_MAX / 2:
                    break
            return {"reports": reports}

        while leases:
            await self._within(self._duration * RETRY_FRACTION, due)
            if not due():
                continue
            response, sent_at = await self._send(queue, "reports", request)
            for (lease, report), result in zip(batch, response["results"], strict=True):
                self._apply_status(queue, lease, report, result["status"], sent_at)
            self._notify()
            linger = sent_at + 2 * _LINGER_SECONDS - time.monotonic()
            await self._within(linger, lambda: any(lease.awaits_start for lease in leases))
        del self._by_queue[queue]

    def _apply_status(
        self, queue: str, lease: _Lease, report: JsonObject | None, status: str, sent_at: float
    ) -> None:
        if status == "lease-lost":
            self._withdraw(lease, "lost")
            self._write(warning=f"the lease on job {lease.id} in queue {queue} was lost")
        elif status == "stopping":
            self._withdraw(lease, "cancelled")
        elif lease.report is report and lease.awaits_start:
            self._write(tag=lease.tag, start=True)
        if status == "lease-lost" or (report and report["action"] != "renew"):
            self._acknowledge(lease)
            del self._leases[lease.tag], self._by_queue[queue][lease]
        lease.renewed_at = sent_at
        if lease.report is report:
            lease.report = None

    def _withdraw(self, lease: _Lease, reason: str) -> None:
        if not lease.is_withdrawn:
            lease.is_withdrawn = True
            self._write(tag=lease.tag, withdraw=reason)

    async def _send(
        self, queue: str, route: str, request: Callable[[], JsonObject]
    ) -> tuple[JsonObject, float]:
        """Repeats a request through an outage. Returns the response, and when its request was sent."""
        delays = backoff(min(self._duration * RETRY_FRACTION, 1))
        while True:
            body, sent_at = request(), time.monotonic()
            policy = lease_policy(self._duration, "jobs", body.get("wait_ms", 0) / 1000)
            try:
                try:
                    target = path("/v1/queues/{}/{}", queue, route)
                    response = await self._transport.call("POST", target, body, policy)
                    self._failing.discard(queue)
                    return response, sent_at
                except QueueNotFoundError:
                    await AsyncQueues(self._transport)._create_if_missing(queue)
            except MillraceError as error:
                if not is_transient(error):
                    raise
                if queue not in self._failing:
                    self._write(warning=f"a request for queue {queue} failed; retrying: {error}")
                self._failing.add(queue)
                await asyncio.sleep(next(delays))

    def _start_loop(self, loop: Coroutine[Any, Any, None]) -> None:
        async def run() -> None:
            try:
                await loop
            except Exception as error:
                known = error if isinstance(error, MillraceError) else MillraceError(repr(error))
                self._write(error=[type(known).__name__, known.detail, known.status, known.type])

        self._loops.add(task := asyncio.create_task(run()))
        task.add_done_callback(self._loops.discard)

    def _write(self, **event: object) -> None:
        """The events of one event loop iteration wake the worker once."""
        if not self._events:
            asyncio.get_running_loop().call_soon(self._flush)
        self._events.append(encode(event, "event", sys.maxsize) + b"\n")

    def _flush(self) -> None:
        if not self._writer.is_closing():
            self._writer.write(b"".join(self._events))
        self._events.clear()

    async def _within(self, seconds: float, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + seconds
        await self._until(condition, lambda: deadline)


async def _main() -> None:
    reader, writer = await asyncio.open_connection(sock=socket.socket(fileno=0), limit=BODY_BYTES_MAX)
    if line := await reader.readline():
        await _Relay(json.loads(line), reader, writer)._run()
    # The loops never end, and cancelling them could wait for a connection.
    os._exit(0)


if __name__ == "__main__":
    # A terminal and systemd signal every process of the worker, whose last tasks still need their leases.
    for name in ("SIGINT", "SIGTERM", "SIGQUIT", "SIGHUP", "SIGUSR1"):
        signal.signal(getattr(signal, name), signal.SIG_IGN)
    asyncio.run(_main())
