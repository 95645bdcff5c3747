"""Django's setup, connections and transactions. Importing this module does not import Django."""

import logging
import sys
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any

from ._attempt import AsyncHandler
from ._job import LeasedJob
from ._runner import logger
from ._scopes import scope
from ._transport import Transport


def set_up_django() -> None:
    """Loads the project, and imports the module `tasks` of each installed app."""
    import django
    from django.utils.module_loading import autodiscover_modules

    django.setup()
    autodiscover_modules("tasks")
    _clean_up(keeps_usable=False)
    _report_to_admins()


def _report_to_admins() -> None:
    """Gives our logger the `mail_admins` handler, which Django attaches only to its own."""
    from django.utils.log import AdminEmailHandler

    def mailers(*names: str) -> list[logging.Handler]:
        handlers = (handler for name in names for handler in logging.getLogger(name).handlers)
        return [handler for handler in handlers if isinstance(handler, AdminEmailHandler)]

    if not mailers("", logger.name):
        logger.handlers += mailers("django")


def backend_tasks() -> list[Any]:
    """Returns the tasks of Django's Tasks API. Declaring the first one imports the backend."""
    backend = sys.modules.get("millrace.django_tasks")
    return backend._worker_tasks() if backend else []


def on_commit(action: Callable[[], object], database: str | None) -> None:
    """Like `transaction.on_commit`, but opens no connection outside a transaction."""
    from django.db import connections

    if database is not None and connections[database].in_atomic_block:
        connections[database].on_commit(_TestCallback(action) if Transport.fake else action)
        if Transport.fake:
            _commit_in_test(connections[database])
    else:
        action()


@dataclass
class _TestCallback:
    """Runs once, even if the test also executes its captured callbacks."""

    action: Callable[[], object]

    def __call__(self) -> None:
        action, self.action = self.action, lambda: None
        action()


def _commit_in_test(connection: Any) -> None:
    if not connection.needs_rollback and all(block._from_testcase for block in connection.atomic_blocks):
        for _, callback, *_ in list(connection.run_on_commit):
            if isinstance(callback, _TestCallback):
                callback()


def commits_in_tests() -> AbstractContextManager[object]:
    """A `TestCase` never commits. In this scope, the end of the application's `atomic` counts as a commit."""
    from unittest.mock import patch

    from django.db.transaction import Atomic, get_connection

    leave = Atomic.__exit__

    def leave_and_commit(block: Any, *details: object) -> None:
        leave(block, *details)
        _commit_in_test(get_connection(block.using))

    return patch.object(Atomic, "__exit__", leave_and_commit)


def has_database() -> bool:
    settings = getattr(sys.modules.get("django.conf"), "settings", None)
    if settings is None or not settings.configured:
        return False
    return any(each.get("ENGINE") != "django.db.backends.dummy" for each in settings.DATABASES.values())


def _clean_up(keeps_usable: bool) -> None:
    """Closes this thread's connections. Never raises, because that would repeat a finished job."""
    from django.db import connections

    for connection in connections.all(initialized_only=True):
        try:
            connection.queries_log.clear()
            if keeps_usable:
                connection.close_if_unusable_or_obsolete()
            else:
                connection.close()
        except Exception:
            logger.exception("failed to close the connection to database %s", connection.alias)


@scope
def connection_scope() -> Iterator[None]:
    """Closes broken and expired connections before and after a block, as Django does for a WSGI request."""
    if has_database():
        _clean_up(keeps_usable=True)
    try:
        yield
    finally:
        if has_database():
            _clean_up(keeps_usable=True)


def with_async_connections(handler: AsyncHandler) -> AsyncHandler:
    """Gives each job its own thread and connections for the ORM, as Django does for an ASGI request."""

    async def run(job: LeasedJob) -> object:
        from asgiref.sync import ThreadSensitiveContext, sync_to_async

        async with ThreadSensitiveContext():
            try:
                return await handler(job)
            finally:
                await sync_to_async(_clean_up)(keeps_usable=False)

    return lambda job: run(job) if has_database() else handler(job)
