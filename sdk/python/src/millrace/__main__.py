"""The command `millrace-worker`, which runs the tasks and workers of an application."""

import argparse
import asyncio
import importlib
import logging
import math
import os
import re
import signal
import sys
import threading
from contextlib import nullcontext
from typing import Any

from ._child import ChildPool
from ._children import EXIT_SECONDS, SOCKET_VARIABLE, ProcessPool
from ._codec import present
from ._django import backend_tasks, set_up_django
from ._runner import logger
from ._sync import Worker
from ._task_workers import task_workers
from ._tasks import declared_tasks
from ._worker import AsyncWorker, Pool
from .errors import MillraceError

_UNIT_SECONDS = {"ms": 0.001, "min": 60, "s": 1, "m": 60, "h": 3_600, "d": 86_400, "w": 604_800}
_NUMBER = r"(\d+(?:\.\d+)?) ?"


def duration(text: str) -> float:
    """Parses a duration as docs/reference/units.md spells it, or a number, into seconds."""
    if re.match(rf"{_NUMBER}M(?![a-zA-Z])", text):
        raise argparse.ArgumentTypeError(f"{text} could mean minutes (m) or months (30d each)")
    iso = re.fullmatch(r"P(\d+W)?(\d+D)?(?:T(\d+H)?(\d+M)?([\d.]+S)?)?", text)
    parts, part = "".join(iso.groups("")) if iso else text, rf"{_NUMBER}({'|'.join(_UNIT_SECONDS)}) ?"
    if not re.fullmatch(f"(?:{part})+", parts.lower()):
        return float(text)
    return sum(float(count) * _UNIT_SECONDS[unit] for count, unit in re.findall(part, parts.lower()))


def size(text: str) -> float:
    """Parses a size as docs/reference/units.md spells it, or a number of mebibytes, into bytes."""
    match = re.fullmatch(rf"{_NUMBER}(?i:([kmgtp])(i?)B?)", text)
    if match is None or re.search("[KMGTP]b", text):
        return int(text) * 2**20
    return float(match[1]) * (1024.0 if match[3] else 1000.0) ** ("kmgtp".index(match[2].lower()) + 1)


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="millrace-worker",
        description="run every task that the modules define or import, and the workers in their variables",
        epilog="SIGTERM or Ctrl-C starts a graceful shutdown; a second signal cancels the running jobs",
    )
    add = parser.add_argument
    add("modules", nargs="*", metavar="MODULE", help="a module to import, such as shop.tasks")
    add("--settings", metavar="MODULE", help="Django's settings (default: $DJANGO_SETTINGS_MODULE)")
    add("-Q", "--queues", metavar="A,B", help="run only these queues")
    add("-c", "--concurrency", type=int, default=1, metavar="N", help="tasks at a time (default: 1)")
    add(
        "-P",
        "--pool",
        choices=["processes", "threads"] if os.name == "posix" else ["threads"],
        default="processes" if os.name == "posix" else "threads",
        help="run tasks in child processes, or in threads and one event loop (default: %(default)s)",
    )
    add("--max-tasks-per-child", type=int, metavar="N", help="replace a child process after N tasks")
    add("--max-memory-per-child", type=size, metavar="SIZE", help="replace a child above this, such as 1GiB")
    add("--lease", type=duration, metavar="TIME", help="when a dead worker's jobs return (default: 30s)")
    add("--stop-timeout", type=duration, metavar="TIME", help="time for tasks to finish (default: 30s)")
    return parser


def main() -> int:
    parser = _parser()
    arguments = parser.parse_args()
    limits = arguments.max_tasks_per_child, arguments.max_memory_per_child
    if any(limit is not None and (limit < 1 or arguments.pool == "threads") for limit in limits):
        parser.error("a limit per child must be at least 1, and needs --pool processes")
    pool = Pool()
    if descriptor := os.environ.pop(SOCKET_VARIABLE, None):
        pool = ChildPool(int(descriptor))
    elif arguments.pool == "processes":
        pool = ProcessPool(arguments.concurrency, limits[0] or math.inf, limits[1] or math.inf)
    sys.path.insert(0, os.getcwd())
    if arguments.settings:
        os.environ["DJANGO_SETTINGS_MODULE"] = arguments.settings
    if os.environ.get("DJANGO_SETTINGS_MODULE"):
        set_up_django()
    elif not arguments.modules:
        parser.error("name the modules that define your tasks, or pass Django's --settings")
    values = [value for name in arguments.modules for value in vars(importlib.import_module(name)).values()]
    _set_up_logging()
    try:
        options = present(
            concurrency=arguments.concurrency, lease=arguments.lease, stop_timeout=arguments.stop_timeout
        )
        workers = _find_workers(values, arguments.queues, options, pool)
    except MillraceError as error:
        parser.error(str(error))
    if isinstance(pool, ChildPool):
        pool.serve()
        return 0
    # A worker handles signals only if no other code does, and an imported library may have set a handler.
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    return asyncio.run(_run(workers, pool))


def _set_up_logging() -> None:
    """Prints what the application's handlers do not, unless it has configured the root logger."""

    def is_unprinted(record: logging.LogRecord) -> bool:
        source = logging.getLogger(record.name)
        while source.parent:
            for each in source.handlers:
                is_console = getattr(each, "stream", None) in (sys.stdout, sys.stderr)
                if is_console and record.levelno >= each.level and each.filter(record):
                    return False
            source = source.parent
        return True

    console = logging.StreamHandler()
    console.addFilter(is_unprinted)
    logging.basicConfig(
        level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s", handlers=[console]
    )
    # By default, `dictConfig` disables each existing logger that it does not name.
    logger.disabled = False


def _find_workers(values: list[object], queues: str | None, options: Any, pool: Pool) -> list[AsyncWorker]:
    tasks = [*declared_tasks, *backend_tasks()]
    # Unlike `isinstance`, `type` does not evaluate lazy proxies, such as Flask's `request`.
    inner = [value._inner if type(value) is Worker else value for value in values]
    workers = list(dict.fromkeys(value for value in inner if type(value) is AsyncWorker))
    for worker in workers:
        worker._outlives_queue = True
    task_queues = {queue for task in tasks for queue in task._queues}
    known = task_queues | {worker.queue for worker in workers}
    if not known:
        raise MillraceError(
            "found no task or worker: use @client.task, or assign jobs.worker() to a variable"
        )
    selected = set(queues.split(",")) if queues else known
    if unknown := selected - known:
        raise MillraceError(f"no task or worker has the queue {min(unknown)}: use {', '.join(sorted(known))}")
    workers += task_workers(tasks, selected & task_queues, options, pool)
    return [worker for worker in workers if worker.queue in selected]


async def _run(workers: list[AsyncWorker], pool: Pool) -> int:
    """Runs the workers until a signal arrives or one of them ends. Returns the exit status."""

    async def run(worker: AsyncWorker) -> int:
        try:
            # The message follows the installation of the signal handlers.
            asyncio.get_running_loop().call_soon(logger.info, "started a worker for queue %s", worker.queue)
            await worker.run()
        except MillraceError as error:
            logger.error("the worker for queue %s failed: %s", worker.queue, error)
            return 1
        finally:
            for other in workers:
                other.stop()
        return 0

    async with pool.running() if isinstance(pool, ProcessPool) else nullcontext():
        status = max(await asyncio.gather(*map(run, workers)))
    logger.info("all workers stopped")
    sys.stdout.flush()
    # Threads that hung handlers have started must not prevent the exit.
    watchdog = threading.Timer(EXIT_SECONDS, os._exit, [status])
    watchdog.daemon = True
    watchdog.start()
    return status


if __name__ == "__main__":
    sys.exit(main())
