"""The tasks that describe-python-worker.ts runs. Each line on stdout is an event."""

import asyncio
import atexit
import ctypes
import fcntl
import json
import logging
import os
import re
import signal
import subprocess
import sys
import time
import types
from dataclasses import dataclass
from pathlib import Path

from opentelemetry.trace import get_current_span

from millrace import Millrace, current_job

client = Millrace()
task = client.task(queue=os.environ["QUEUE"])
IMPORTED_BY = os.getpid()
kept = []

if Path("broken").exists() and os.getsid(0) == os.getpid():
    sys.exit(3)


def announce(event):
    os.write(1, f"{event}\n".encode())


class Tracker(logging.Handler):
    """Like an error tracker, reports errors from a buffer that an exit hook flushes."""

    def emit(self, record):
        if record.exc_info:
            error, trace, functions = record.exc_info[1], record.exc_info[2], []
            while trace:
                functions, trace = [*functions, trace.tb_frame.f_code.co_name], trace.tb_next
            atexit.register(announce, f"tracked {type(error).__name__} in {functions[-1:]}")


logging.getLogger("millrace").addHandler(Tracker(logging.ERROR))
sys.modules["sentry_sdk"] = types.SimpleNamespace(capture_exception=lambda error, **_: announce("Captured"))


@client.around_task
def hook(job):
    job.log("hook")
    yield


@task
def identify(megabytes=0):
    kept.append(b"x" * (megabytes << 20))
    current_job().progress(50)
    trace_id = get_current_span().get_span_context().trace_id
    return {"pid": os.getpid(), "imported_by": IMPORTED_BY, "parent": os.getppid(), "trace_id": trace_id}


@task
def hold_gil(seconds):
    announce(f"holding {os.getpid()}")
    ctypes.PyDLL(None).sleep(seconds)


def lock_with_subprocess():
    """Fails if an earlier attempt or its subprocess still exists."""
    kept.append(file := open(current_job().id, "w"))
    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    subprocess.Popen(["sleep", "600"], pass_fds=[file.fileno()])
    announce(f"started {current_job().id}")


@task
def hang(is_stubborn=False):
    lock_with_subprocess()
    try:
        if current_job().attempt == 2:
            re.match("(a+)+b", "a" * 99)  # Keeps the GIL.
        time.sleep(600)
    except Exception:
        announce("swallowed")
    finally:
        announce(f"finally {current_job().id}")
        if is_stubborn:
            ctypes.PyDLL(None).sleep(600)


@task
async def hang_async():
    lock_with_subprocess()
    try:
        await asyncio.sleep(600)
    finally:
        announce(f"finally {current_job().id}")


@task
def orphan():
    lock_with_subprocess()
    hold_gil(600)


@task
def crash(name):
    os.kill(os.getpid(), signal.Signals[name])


@task
async def exit_in_subtask():
    async def leave():
        sys.exit(1)

    await asyncio.gather(leave())


@task
def wait_for_file():
    announce(f"waiting {os.getpid()}")
    while not Path("go").exists():
        time.sleep(0.02)


@dataclass(frozen=True)
class Declined(Exception):
    code: int


@task
def decline():
    current_job().log(f"last: {current_job().last_attempt}")
    with client.locks.acquire("declining"):
        raise Declined(7)


@task
def unstorable():
    return json.loads("[" * 600 + "]" * 600)


@task
def collect():
    return current_job().dependency_results()
