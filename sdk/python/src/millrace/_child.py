"""A child process of the worker command. `_children` is the parent's side, and describes the messages.

Synchronous tasks run in the main thread, where a signal handler can interrupt them. A second thread has the
event loop, which runs async tasks and exchanges the messages.
"""

import asyncio
import faulthandler
import math
import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from contextvars import copy_context
from time import sleep

from ._attempt import Attempt
from ._bridge import LentThread, frame_working_on
from ._children import messages, routes_of, send
from ._worker import Pool

# Kills its process group if the parent dies, or is suspended until the job's lease ends. The parent keeps
# writing the seconds that remain to stdin. It is a process, because a task can keep the GIL from any thread.
_GUARD = """
import os, select, signal
for number in (signal.SIGTERM, signal.SIGINT):
    signal.signal(number, signal.SIG_IGN)
seconds = None
while select.select([0], [], [], seconds)[0] and (words := os.read(0, 65536).split()):
    seconds = float(words[-1]) or None
os.kill(0, signal.SIGKILL)
"""


class JobInterrupt(BaseException):
    """Stops a synchronous task. Like `KeyboardInterrupt`, it passes through `except Exception`."""


class ChildPool(Pool):
    """Runs the jobs that the parent sends. Create it before the application is imported."""

    def __init__(self, descriptor: int) -> None:
        super().__init__()
        self._main_thread_id = threading.get_ident()
        self._socket = socket.socket(fileno=descriptor)
        self._socket.set_inheritable(False)
        self._attempt: Attempt | None = None
        self._must_interrupt = False
        self._handle_signals()
        self._guard = subprocess.Popen([sys.executable, "-ISc", _GUARD])
        with open(os.devnull) as nothing:
            os.dup2(nothing.fileno(), 0)
        faulthandler.enable()
        # A kill would discard buffered output.
        sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]

    def _handle_signals(self) -> None:
        """Only the parent decides when a task stops, although systemd signals every process of a service."""

        def on_signal(*_: object) -> None:
            if self._must_interrupt and self._attempt and frame_working_on(self._attempt.job):
                self._must_interrupt = False
                raise JobInterrupt(self._attempt.lease.reason)
            # A regular expression keeps the GIL, but runs signal handlers. Let the event loop read the stop.
            sleep(0.05)

        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, on_signal)

    def serve(self) -> None:
        """Returns when the parent has retired this process."""

        def run_loop() -> None:
            loop = asyncio.new_event_loop()
            obeying = loop.create_task(self._obey())
            try:
                while not obeying.done():
                    # asyncio stops the loop if a task raises one of these, which would fail the next job.
                    with suppress(SystemExit, KeyboardInterrupt):
                        loop.run_until_complete(obeying)
            finally:
                main_thread.give_back()

        self.executor = main_thread = LentThread()
        self._handle_signals()  # The application may have replaced the handlers.
        # `multiprocessing` ends its processes with SIGTERM.
        os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))
        threading.Thread(target=copy_context().run, args=[run_loop], name="millrace", daemon=True).start()
        main_thread.serve()

    async def _obey(self) -> None:
        reader, self._writer = await asyncio.open_connection(sock=self._socket)
        routes = routes_of(self.workers)
        send(self._writer, "ready", set(routes))
        async for message in messages(reader):
            match message, self._attempt:
                case ("run", route, body), _:
                    worker, handler = routes[route]
                    # The parent has the real lease, and the timeout.
                    self._attempt = Attempt(
                        worker._transport, worker.queue, body, math.inf, 0, self._report, lambda _: None
                    )
                    self._attempt.start(handler)
                case ("stop", reason, outcome), Attempt() as attempt:
                    send(
                        self._writer,
                        "stack",
                        [each for each in attempt.current_frames() if each[0] != __file__],
                    )
                    attempt.interrupt(reason, outcome)
                    self._must_interrupt = True
                    signal.pthread_kill(self._main_thread_id, signal.SIGTERM)
        if self._attempt and self._attempt.task:
            await asyncio.wait([self._attempt.task])
        self._writer.close()
        await self._writer.wait_closed()

    def _report(self) -> None:
        if not (attempt := self._attempt):
            return
        if progress := attempt.take_progress():
            send(self._writer, "progress", progress)
        if attempt.outcome:
            self._attempt = None
            attempt.lease.close()
            peak = _peak_bytes()
            try:
                send(self._writer, "outcome", attempt.outcome, peak)
            except RecursionError:
                send(
                    self._writer, "outcome", {"action": "complete", "error": "it is nested too deeply"}, peak
                )


def _peak_bytes() -> int:
    """Returns the peak resident memory of this process. On Linux, `ru_maxrss` includes that of its parent."""
    with suppress(OSError, IndexError), open("/proc/self/status", "rb") as status:
        return int(status.read().split(b"VmHWM:")[1].split()[0]) * 1024
    import resource  # Windows lacks it.

    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)
