"""The worker command's pool of child processes, as the parent sees it (ADR 129). `_child` is the other side.

Parent and child exchange pickled tuples over a socket:

    to the child   ("run", route, job), ("stop", reason, outcome), and the end of the stream to make it exit
    to the parent  ("ready", routes), ("progress", fields), ("stack", frames), ("outcome", report, peak bytes)
"""

import asyncio
import math
import os
import pickle
import signal
import socket
import sys
import time
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager, suppress
from typing import Any

from ._attempt import CANCEL_SECONDS, AsyncHandler, Attempt
from ._codec import JsonObject
from ._runner import logger
from ._worker import AsyncWorker, Pool
from .errors import MillraceError

SOCKET_VARIABLE = "MILLRACE_PARENT_SOCKET"
# The time that a process gets for its exit hooks, in which error trackers send their events.
EXIT_SECONDS = 5
START_FAILURES_MAX = 3
START_SECONDS_MAX = 300
# A task whose lease is lost is killed after this part of the lease, before the broker can expire it.
KILL_FRACTION = 0.1

Route = tuple[str, int, str]
"""Identifies a task in both processes: its queue, which cluster's queue of that name, and its name."""


def routes_of(workers: Iterable[AsyncWorker]) -> dict[Route, tuple[AsyncWorker, AsyncHandler]]:
    routes, counts = {}, Counter[str]()
    for worker in workers:
        counts[worker.queue] += 1
        assert isinstance(worker._handler, dict)
        for name, handler in worker._handler.items():
            routes[worker.queue, counts[worker.queue], name] = worker, handler
    return routes


def send(writer: asyncio.StreamWriter, *message: object) -> None:
    data = pickle.dumps(message)
    writer.write(len(data).to_bytes(4, "big") + data)


async def messages(reader: asyncio.StreamReader) -> AsyncIterator[Any]:
    with suppress(EOFError, ConnectionError):
        while True:
            yield pickle.loads(await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big")))


class _Child:
    """A process that runs one task at a time. It leads a process group, which has the task's subprocesses."""

    def __init__(
        self, process: asyncio.subprocess.Process, writer: asyncio.StreamWriter, stdin: socket.socket
    ) -> None:
        self.process = process
        self.stdin = stdin
        self._guard_timer: asyncio.TimerHandle | None = None
        self.writer = writer
        self.attempt: Attempt | None = None
        self.job_count = 0
        self.is_ready = self.is_retired = self.is_killed = False

    def run(self, attempt: Attempt, route: Route) -> asyncio.Future[None]:
        self.attempt, self._returned = attempt, asyncio.Future[None]()
        self.job_count += 1
        attempt.is_started, attempt.stop_work = True, self._stop
        # The guard comes first, because this process can be suspended between the two writes.
        self._inform_guard()
        send(self.writer, "run", route, attempt.body)
        return self._returned

    def _inform_guard(self) -> None:
        """Sends the seconds after which the child's guard must kill it, or 0 for never. See `_child`."""
        if self._guard_timer:
            self._guard_timer.cancel()
        seconds = 0.0
        if self.attempt:
            lease = self.attempt.lease
            seconds = max(lease.lost_at - time.monotonic(), 0) + lease.duration * KILL_FRACTION
            self._guard_timer = asyncio.get_running_loop().call_later(lease.duration / 10, self._inform_guard)
        with suppress(OSError):
            self.stdin.send(b"%f " % seconds)

    def _stop(self) -> None:
        """An interrupted task can leave any state and subprocesses behind, so its child always ends."""
        assert self.attempt
        lease = self.attempt.lease
        if not self.is_retired:
            send(self.writer, "stop", lease.reason, self.attempt.interruption or {"action": "abandon"})
            with suppress(OSError):
                os.kill(self.process.pid, signal.SIGTERM)
        # The kill must come before the broker can give the job to another worker.
        self.retire(min(CANCEL_SECONDS, lease.duration * (KILL_FRACTION if lease.is_lost else 0.5)))

    def finish(self, outcome: JsonObject | None) -> None:
        attempt, self.attempt = self.attempt, None
        assert attempt
        attempt.keeps_slot = self.is_retired
        attempt.end(outcome)
        self._returned.set_result(None)

    def retire(self, grace: float) -> None:
        """Lets the process exit, and kills it after `grace` seconds."""
        self.is_retired = True
        with suppress(OSError):
            self.writer.write_eof()
        asyncio.get_running_loop().call_later(grace, self.kill)

    def kill(self) -> None:
        with suppress(OSError):
            if not self.is_killed:  # The ID of a group that has ended can be reused.
                self.is_killed = True
                os.killpg(self.process.pid, signal.SIGKILL)

    @property
    def fate(self) -> str:
        status = self.process.returncode or 0
        if status >= 0:
            return f"exited with status {status}"
        hint = ", possibly by the out-of-memory killer" if status == -signal.SIGKILL else ""
        return f"was killed by signal {-status} ({signal.strsignal(-status)}){hint}"


class ProcessPool(Pool):
    """Runs each task in a child process. A child repeats the parent's command, and so imports the same tasks.

    Create the pool before the application is imported, which may change the directory and the environment.
    """

    def __init__(self, size: int, tasks_max: float = math.inf, bytes_max: float = math.inf) -> None:
        super().__init__()
        self._size, self._tasks_max, self._bytes_max = size, tasks_max, bytes_max
        self._directory, self._environment = os.getcwd(), dict(os.environ)
        self._children: list[_Child] = []

    def capacity(self, concurrency: int) -> int:
        # No job is leased for a child that is still starting, because that time would count as the job's.
        return sum(bool(each.attempt or (each.is_ready and not each.is_retired)) for each in self._children)

    def start(self, attempt: Attempt, handler: AsyncHandler) -> asyncio.Future[None]:
        child = next(
            each for each in self._children if each.is_ready and not (each.attempt or each.is_retired)
        )
        return child.run(attempt, self._routes[handler])

    @asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Keeps the children alive during a block, which must run and stop the pool's workers."""
        self._routes = {handler: route for route, (_, handler) in routes_of(self.workers).items()}
        keepers = [asyncio.create_task(self._keep_child()) for _ in range(self._size if self.workers else 0)]
        try:
            yield
        finally:
            for child in self._children:
                child.retire(EXIT_SECONDS if child.is_ready else 0)
            await asyncio.gather(*keepers)

    @property
    def _is_stopping(self) -> bool:
        return all(worker.is_stopping for worker in self.workers)

    async def _keep_child(self) -> None:
        failure_count = 0
        while not self._is_stopping:
            try:
                await self._run_child()
                failure_count = 0
            except (OSError, MillraceError) as error:
                failure_count += 1
                problem = f"failed to start a child process: {error}"
                if failure_count >= START_FAILURES_MAX and not self.capacity(self._size):
                    self.fail(MillraceError(problem))
                else:
                    logger.warning("%s", problem)
                    await asyncio.sleep(1)

    async def _run_child(self) -> None:
        """Starts a child and waits for its end. Raises if it never became ready."""
        (ours, theirs), (stdin, their_stdin) = socket.socketpair(), socket.socketpair()
        stdin.setblocking(False)
        with ours:
            with theirs, their_stdin:
                process = await asyncio.create_subprocess_exec(
                    sys.executable,
                    *sys.orig_argv[1:],
                    cwd=self._directory,
                    env=self._environment | {SOCKET_VARIABLE: str(theirs.fileno())},
                    stdin=their_stdin.fileno(),
                    pass_fds=[theirs.fileno()],
                    start_new_session=True,
                )
            reader, writer = await asyncio.open_connection(sock=ours.dup())
        self._children.append(child := _Child(process, writer, stdin))
        if self._is_stopping:
            child.retire(0)
        listener = asyncio.create_task(self._listen(child, reader))
        loop = asyncio.get_running_loop()
        start_timer = loop.call_later(START_SECONDS_MAX, lambda: None if child.is_ready else child.kill())
        await process.wait()
        start_timer.cancel()
        child.kill()
        # The last messages may be unread. A process that has left the group can keep the socket open.
        await asyncio.wait([listener], timeout=0.1)
        listener.cancel()
        writer.close()
        stdin.close()
        self._children.remove(child)
        child.is_retired = True
        if attempt := child.attempt:
            crash = ChildProcessError(f"the process that ran the task {child.fate}")
            child.finish(None if attempt.lease.reason else attempt.failure(crash))
        await asyncio.to_thread(_reap_group, process.pid)
        if not (child.is_ready or self._is_stopping):
            late = f"did not finish its imports within {START_SECONDS_MAX} s"
            raise MillraceError(f"it {late if loop.time() >= start_timer.when() else child.fate}")

    async def _listen(self, child: _Child, reader: asyncio.StreamReader) -> None:
        async for message in messages(reader):
            match message, child.attempt:
                case ("ready", routes), _:
                    if missing := set(self._routes.values()) - routes:
                        problem = f"a new child process lacks the task {min(missing)[2]}"
                        self.fail(
                            MillraceError(f"{problem}, because the code has changed: restart the worker")
                        )
                    child.is_ready = not missing
                    self.workers[0]._notify()
                case ("progress", fields), Attempt() as attempt:
                    attempt.replace_progress(fields)
                case ("stack", frames), Attempt() as attempt:
                    attempt.frames = frames
                case ("outcome", report, peak_bytes), Attempt() as attempt if not attempt.lease.reason:
                    if child.job_count >= self._tasks_max or peak_bytes > self._bytes_max:
                        child.retire(EXIT_SECONDS)
                    child.finish(report)
        child.retire(EXIT_SECONDS)


def _reap_group(leader: int) -> None:
    """As process 1 of a container, the worker adopts the rest of a child's group, and must reap it."""
    with suppress(ChildProcessError):
        while True:
            os.waitpid(-leader, 0)
