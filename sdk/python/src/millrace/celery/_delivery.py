"""Turns what Celery does with a task into the outcome of its job.

Kombu tells a transport only that a message was acknowledged. Celery does that before a task starts, or with
`acks_late` after it has ended in any way. The outcome comes from the worker's `Request` for the task.
"""

import threading
from collections.abc import Callable
from contextlib import suppress
from functools import cache
from typing import Any

from billiard.einfo import ExceptionInfo, ExceptionWithTraceback
from celery import signals
from celery.exceptions import Ignore, Retry, TaskRevokedError, TimeLimitExceeded
from celery.worker import state

from .._codec import JsonObject
from .._failure import failure_of

RELEASE = {"action": "release", "safe_to_repeat": True}
_RESULT_LENGTH_MAX = 1000
_STACK_LENGTH_MAX = 8000


def failure(error: BaseException, stack: str | None = None) -> JsonObject:
    """Returns a permanent failure, because Celery retries a task by publishing a new message."""
    return {
        **failure_of(error),
        "retryable": False,
        **({"error_stack": stack[-_STACK_LENGTH_MAX:]} if stack else {}),
    }


def _failed(error_type: str, error: str) -> JsonObject:
    return {"action": "fail", "error": error, "error_type": error_type, "retryable": False}


def _revoked(reason: str) -> JsonObject:
    return {**_failed("TaskRevokedError", f"Celery discarded the task: {reason}"), "cancel": True}


def _completed(task_state: str, **details: object) -> JsonObject:
    return {"action": "complete", "result": {"state": task_state, **details}}


class Delivery:
    """A leased job in the worker. It ends when Celery has acknowledged it and its outcome is known."""

    def __init__(
        self,
        queue: str,
        message: Any,
        send: Callable[[JsonObject | None], None],
        may_start: Callable[[], bool],
    ) -> None:
        """`send` takes the job's last report, or None for an acknowledgement that precedes it."""
        self.queue = queue
        self.message = message
        self.is_tracked = False
        """Whether a `Request` will give the outcome."""
        self.is_dispatched = False
        """Whether the pool may start the task without notice, so that it can no longer be withdrawn."""
        self.is_started = False
        self.is_ended = False
        self.is_cancelled = False
        self._send, self._may_start = send, may_start
        self._lock = threading.RLock()
        self._is_acknowledged = False
        self._outcome: JsonObject | None = None

    def acknowledge(self) -> None:
        was_acknowledged, self._is_acknowledged = self._is_acknowledged, True
        if outcome := self._outcome or (None if self.is_tracked else self._untracked_outcome()):
            self.end(outcome)
        elif not was_acknowledged:
            self._send(None)

    def reject(self, requeue: bool) -> None:
        if requeue:
            self.end(RELEASE)
        else:
            reason = "the task is not registered, or the worker rejected its message"
            self.end(self._outcome or _failed("MessageRejected", reason))

    def record(self, outcome: JsonObject) -> None:
        """Keeps the first outcome. A time limit, for example, is followed by the loss of the child."""
        self._outcome = self._outcome or outcome
        if self._is_acknowledged:
            self.end(self._outcome)

    def withdraw(self) -> None:
        """Returns the job to its queue, unless the task may have started."""
        with self._lock:
            if self.is_tracked and not self.is_dispatched:
                self.end(RELEASE)

    def dispatch(self) -> bool:
        """Prevents a withdrawal. Returns False if there has been one."""
        if not self._may_start():
            self.withdraw()
        with self._lock:
            self.is_dispatched = self.is_dispatched or not self.is_ended
            return self.is_dispatched

    def end(self, report: JsonObject) -> None:
        with self._lock:
            if not self.is_ended:
                self.is_ended = True
                self._send(report)

    def _untracked_outcome(self) -> JsonObject:
        """Celery discards some messages before it announces a request, and other consumers have none."""
        if self.message.headers.get("id") in state.revoked:
            return _revoked("revoked or expired")
        if "task" in self.message.headers:
            try:
                self.message.decode()
            except Exception as error:
                return failure(error)
        return _completed("ACKNOWLEDGED")


@cache
def _tracking(base: Any) -> type:
    """Returns a subclass of a `Request` class that reports to its `Delivery`."""

    class Request(base):  # type: ignore[misc]
        __slots__ = ()

        def execute_using_pool(self, pool: Any, **kwargs: object) -> object:
            if self.message.delivery.is_cancelled:
                self._announce_revoked("revoked", False, None, False)
            # These pools can keep a task waiting, and call `on_accepted` before they start it.
            elif not pool.is_green and type(pool).__module__ != "celery.concurrency.thread":
                self._skip_if_withdrawn()
            return super().execute_using_pool(pool, **kwargs)

        def on_accepted(self, *args: object) -> None:
            self._skip_if_withdrawn()
            self.message.delivery.is_started = True
            super().on_accepted(*args)

        def _skip_if_withdrawn(self) -> None:
            if not self.message.delivery.dispatch():
                state.task_ready(self)
                raise TaskRevokedError(self.id)

        def acknowledge(self) -> None:
            # Celery queues the acknowledgement in its event loop, which the solo pool blocks during the task.
            if not self.acknowledged:
                self.message.delivery.acknowledge()
            super().acknowledge()

        def on_success(self, outcome: Any, **kwargs: object) -> object:
            if isinstance(outcome, ExceptionInfo):
                # A task in a thread raised `SystemExit` or the like. Celery cannot unpack this outcome.
                return self.on_failure(outcome)
            has_failed, value, runtime = outcome
            self._revoke_successors()
            if has_failed:
                self._record_exception(value)
            elif runtime is None:
                self.message.delivery.record(_failed("GreenletExit", "the task's greenlet was killed"))
            else:
                self.message.delivery.record(_completed("SUCCESS", result=str(value)[:_RESULT_LENGTH_MAX]))
            return super().on_success(outcome, **kwargs)

        def _revoke_successors(self) -> None:
            """Cancels the retry or next step that this task has published after it was revoked."""
            if not state.revoked:
                return
            with suppress(AttributeError, TypeError):  # The message may be malformed.
                steps = [*(self._context.chain or ())[-1:], *(self._context.callbacks or ())]
                ids = [self.id, *(step.get("options", {}).get("task_id") for step in steps)]
                if revoked := [each for each in ids if each in state.revoked]:
                    threading.Thread(target=self.message.channel.revoke_scheduled, args=[revoked]).start()

        def on_failure(self, info: Any, *args: object, **kwargs: object) -> object:
            self._record_exception(info)
            return super().on_failure(info, *args, **kwargs)

        def on_timeout(self, soft: bool, timeout: float) -> None:
            if not soft:
                self.message.delivery.record(failure(TimeLimitExceeded(timeout)))
            super().on_timeout(soft, timeout)

        def _announce_revoked(self, reason: str, *args: object) -> None:
            self.message.delivery.record(_revoked(reason))
            super()._announce_revoked(reason, *args)

        def _announce_cancelled(self, *args: object, **kwargs: object) -> None:
            stopped = _failed("WorkerStopped", "a cold shutdown stopped the task")
            self.message.delivery.end(stopped if self.acknowledged else RELEASE)
            super()._announce_cancelled(*args, **kwargs)

        def _record_exception(self, info: Any) -> None:
            error = info.exception
            error = error.exc if isinstance(error, ExceptionWithTraceback) else error
            if isinstance(error, Ignore):
                self.message.delivery.record(_completed("IGNORED"))
            elif isinstance(error, Retry):
                # Another job continues the task, so this one is neither a success nor a final failure.
                retried = {"cancel": True, "retryable": True}
                self.message.delivery.record(failure(error, info.traceback) | retried)
            else:
                self.message.delivery.record(failure(error, info.traceback))

    return Request


def _track(request: Any, **_: object) -> None:
    delivery = getattr(getattr(request, "message", None), "delivery", None)
    # Another strategy, such as that of celery-batches, runs tasks without their requests.
    if isinstance(delivery, Delivery) and request.task.Strategy == "celery.worker.strategy:default":
        delivery.is_tracked = True
        request.__class__ = _tracking(request.__class__)


signals.task_received.connect(_track)
