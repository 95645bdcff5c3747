"""Tracks the tasks of celery-batches, which runs many messages in one call and only logs its exception."""

import traceback
from collections.abc import Callable
from contextvars import ContextVar
from types import SimpleNamespace
from typing import Any

from .._codec import JsonObject
from ._delivery import completed, failed, failure

_outcome: ContextVar[JsonObject] = ContextVar("outcome")


def is_batches_task(task: Any) -> bool:
    return any(each.__module__ == "celery_batches" for each in type(task).__mro__)


class _Tracked:
    """Precedes the class of a task. `flush` runs in the worker's main process, and `__call__` in its pool."""

    _pool: Any

    def flush(self, requests: list[Any]) -> object:
        for request in requests:
            request.message.delivery.request_start(request.task.acks_late)
        started = [request for request in requests if request.message.delivery.dispatch()]
        for request in requests:
            request.message.delivery.withdraw()  # This ends the jobs that were cancelled.
        pool = self._pool

        def apply_async(target: object, args: object, accept_callback: Any, callback: Any) -> object:
            def on_accepted(*details: object) -> None:
                for request in started:
                    request.message.delivery.is_started = True
                accept_callback(*details)

            def on_end(outcome: Any) -> None:
                report = (
                    outcome if isinstance(outcome, dict) else failure(outcome.exception, outcome.traceback)
                )
                for request in started:
                    request.message.delivery.end(report)
                callback(None)

            callbacks = {"accept_callback": on_accepted, "callback": on_end, "error_callback": on_end}
            return pool.apply_async(_run, (target, args), **callbacks)

        self._pool = SimpleNamespace(apply_async=apply_async)
        try:
            return super().flush(started) if started else None  # type: ignore[misc]
        finally:
            self._pool = pool

    def __call__(self, *args: object, **kwargs: object) -> object:
        try:
            result = super().__call__(*args, **kwargs)  # type: ignore[misc]
        except Exception as error:
            _outcome.set(failure(error, traceback.format_exc()))
            raise
        _outcome.set(completed("SUCCESS"))
        return result


def track_batches(task: Any) -> None:
    if not isinstance(task, _Tracked):
        base = type(task)
        task.__class__ = type(base.__name__, (_Tracked, base), {"__module__": base.__module__})


def _run(target: Callable[..., object], args: tuple[Any, ...]) -> JsonObject:
    track_batches(args[0])
    _outcome.set(failed("OutcomeUnknown", "celery-batches did not call the task"))
    target(*args)
    return _outcome.get()
