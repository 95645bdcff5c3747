"""The command `millrace-worker`, which runs the tasks and workers of an application."""

import argparse
import asyncio
import importlib
import logging
import os
import signal
import sys
import threading
from typing import Any

from ._codec import present
from ._django import backend_tasks, set_up_django
from ._runner import logger
from ._sync import Worker
from ._task_workers import task_workers
from ._tasks import declared_tasks
from ._worker import AsyncWorker
from .errors import MillraceError

# After the workers have stopped, the time for exit hooks and for threads that hung handlers have started.
EXIT_SECONDS = 5


def main() -> int:
    parser = argparse.ArgumentParser(
        prog="millrace-worker",
        description="run every task that the modules define or import, and the workers in their variables",
        epilog="SIGTERM or Ctrl-C starts a graceful shutdown; a second signal cancels the running jobs",
    )
    add = parser.add_argument
    add("modules", nargs="*", metavar="MODULE", help="a module to import, such as shop.tasks")
    add("--settings", metavar="MODULE", help="Django's settings (default: $DJANGO_SETTINGS_MODULE)")
    add("-Q", "--queues", metavar="A,B", help="run only these queues")
    add("-c", "--concurrency", type=int, metavar="N", help="tasks at a time in this process (default: 1)")
    add("--stop-timeout", type=float, metavar="SECONDS", help="time for tasks to finish (default: 30)")
    arguments = parser.parse_args()
    sys.path.insert(0, os.getcwd())
    if arguments.settings:
        os.environ["DJANGO_SETTINGS_MODULE"] = arguments.settings
    if os.environ.get("DJANGO_SETTINGS_MODULE"):
        set_up_django()
    elif not arguments.modules:
        parser.error("name the modules that define your tasks, or pass Django's --settings")
    values = [value for name in arguments.modules for value in vars(importlib.import_module(name)).values()]
    # This has no effect if the application has configured logging.
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    try:
        options = present(concurrency=arguments.concurrency, stop_timeout=arguments.stop_timeout)
        workers = _find_workers(values, arguments.queues, options)
    except MillraceError as error:
        parser.error(str(error))
    # A worker handles signals only if no other code does, and an imported library may have set a handler.
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    return asyncio.run(_run(workers))


def _find_workers(values: list[object], queues: str | None, options: Any) -> list[AsyncWorker]:
    tasks = [*declared_tasks, *backend_tasks()]
    # Unlike `isinstance`, `type` does not evaluate lazy proxies, such as Flask's `request`.
    inner = [value._inner if type(value) is Worker else value for value in values]
    workers = list(dict.fromkeys(value for value in inner if type(value) is AsyncWorker))
    known = {task.queue for task in tasks} | {worker.queue for worker in workers}
    if not known:
        raise MillraceError(
            "found no task or worker: use @client.task, or assign jobs.worker() to a variable"
        )
    selected = set(queues.split(",")) if queues else known
    if unknown := selected - known:
        raise MillraceError(f"no task or worker has the queue {min(unknown)}: use {', '.join(sorted(known))}")
    workers += task_workers([task for task in tasks if task.queue in selected], options)
    return [worker for worker in workers if worker.queue in selected]


async def _run(workers: list[AsyncWorker]) -> int:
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

    status = max(await asyncio.gather(*map(run, workers)))
    logger.info("all workers stopped")
    sys.stdout.flush()
    watchdog = threading.Timer(EXIT_SECONDS, os._exit, [status])
    watchdog.daemon = True
    watchdog.start()
    return status


if __name__ == "__main__":
    sys.exit(main())
