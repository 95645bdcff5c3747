"""Ties the start of a task to its job, and turns what Celery does with the task into the job's outcome.

Kombu tells a transport only that a message was acknowledged. Celery does that after it has started a task, or
with `acks_late` after the task has ended in any way. Both hooks are therefore in the worker's `Request`.
"""

import threading
from contextlib import suppress
from functools import cache, partial
from typing import Any

from billiard.einfo import ExceptionInfo, ExceptionWithTraceback
from celery import signals
from celery.backends.base import DisabledBackend
from celery.backends.rpc import RPCBackend
from celery.exceptions import Ignore, Reject, Retry, TaskRevokedError, TimeLimitExceeded
from celery.worker import state

from .._celery_relay import RELEASE
from .._codec import JsonObject
from ._batches import is_batches_task, track_batches
from ._chords import rejoin_chord
from ._delivery import Delivery, completed, failed, failure, revoked

_RESULT_LENGTH_MAX = 1000
# Another job continues the task, so this one is neither a success nor a final failure.
_RETRIED = {"cancel": True, "retryable": True}


def _exception_of(info: Any) -> Any:
    return info.exception.exc if isinstance(info.exception, ExceptionWithTraceback) else info.exception


def _outcome_of(info: Any) -> JsonObject:
    if isinstance(error := _exception_of(info), Ignore):
        return completed("IGNORED")
    return failure(error, info.traceback) | (_RETRIED if isinstance(error, Retry) else {})


@cache
def _tracking(base: Any, worker: Any) -> type:
    """Returns a subclass of a `Request` class that reports to its `Delivery`."""

    class Request(base):  # type: ignore[misc]
        __slots__ = ()

        def execute_using_pool(self, pool: Any, **kwargs: object) -> object:
            delivery = self.message.delivery
            # These pools can keep a task waiting, and call `on_accepted` before they start it.
            if pool.is_green or type(pool).__module__ == "celery.concurrency.thread":
                return super().execute_using_pool(pool, **kwargs)
            if self.revoked():
                raise TaskRevokedError(self.id)
            if worker.use_eventloop and pool.uses_semaphore and not delivery.is_start_requested:
                # The task keeps its slot, while the event loop serves the other slots.
                return delivery.request_start(self.task.acks_late, partial(worker._process_task, self))
            self._wait_for_start()
            return super().execute_using_pool(pool, **kwargs)

        def on_accepted(self, *args: object) -> None:
            self._wait_for_start()
            self.message.delivery.is_started = True
            super().on_accepted(*args)

        def _wait_for_start(self) -> None:
            """Raises the error by which Celery skips a task, unless the broker has stored the start."""
            delivery = self.message.delivery
            if delivery.is_dispatched:
                return
            delivery.request_start(self.task.acks_late)
            if not delivery.dispatch():
                if delivery.decision == "cancelled":
                    self._announce_revoked("revoked", False, None, False)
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
                report = _outcome_of(value)
            elif runtime is None:
                report = failed("GreenletExit", "the task's greenlet was killed")
            elif self._ignores_result():
                report = completed("SUCCESS")
            else:
                report = completed("SUCCESS", result=str(value)[:_RESULT_LENGTH_MAX])
            with self.message.delivery.settling(report):
                return super().on_success(outcome, **kwargs)

        def _ignores_result(self) -> bool:
            """Celery's versions disagree on whether the call or the task decides, so either is enough."""
            return bool(self.request_dict.get("ignore_result") or self.task.ignore_result)

        def _revoke_successors(self) -> None:
            """Cancels the retry or next step that this task has published after it was revoked."""
            if not state.revoked:
                return
            with suppress(AttributeError, TypeError):  # The message may be malformed.
                steps = [*(self._context.chain or ())[-1:], *(self._context.callbacks or ())]
                ids = [self.id, *(step.get("options", {}).get("task_id") for step in steps)]
                if ids := [each for each in ids if each in state.revoked]:
                    threading.Thread(target=self.message.channel.revoke_scheduled, args=[ids]).start()

        def on_failure(self, info: Any, *args: object, **kwargs: object) -> Any:
            with self.message.delivery.settling(_outcome_of(info)) as report:
                super().on_failure(info, *args, **kwargs)
                # These come from a failure to store a result, or to publish a retry or the next step.
                if not (info.internal or isinstance(_exception_of(info), Reject)):
                    self._mark_if_handled(report)

        def on_timeout(self, soft: bool, timeout: float) -> None:
            delivery = self.message.delivery
            if not delivery.is_dispatched:
                # The time limit of a greenlet includes its wait for the broker.
                delivery.withdraw()
                state.task_ready(self)
            elif soft:
                super().on_timeout(soft, timeout)
            else:
                with delivery.settling(failure(TimeLimitExceeded(timeout))) as report:
                    super().on_timeout(soft, timeout)
                    self._mark_if_handled(report)

        def _mark_if_handled(self, report: JsonObject) -> None:
            """Lets the job of a failure expire if Celery has just stored it in a result backend."""
            is_wanted = self.task.store_errors_even_if_ignored or not self._ignores_result()
            has_backend = not isinstance(self.task.backend, DisabledBackend | RPCBackend)
            # Celery stores no failure during a cold shutdown.
            is_stored = is_wanted and has_backend and not state.should_terminate
            if is_stored and report["action"] == "fail" and "cancel" not in report:
                report["handled"] = True

        def _success_was_stored(self) -> object:
            """Since Celery 5.7, a task can have succeeded although its child process was lost."""
            if stored := super()._success_was_stored():
                with self.message.delivery.settling(completed("SUCCESS")) as report:
                    report.clear()
                    report.update(completed("SUCCESS"))
            return stored

        def _retry_worker_lost(self, error: BaseException, info: Any) -> object:
            with self.message.delivery.settling(_outcome_of(info)) as report:
                if is_retried := super()._retry_worker_lost(error, info):
                    report.update(_RETRIED)
                return is_retried

        def _announce_revoked(self, reason: str, *args: object) -> None:
            self.message.delivery.record(revoked(reason))
            super()._announce_revoked(reason, *args)

        def _announce_cancelled(self, *args: object, **kwargs: object) -> None:
            stopped = failed("WorkerStopped", "a cold shutdown stopped the task")
            self.message.delivery.end(stopped if self.acknowledged else RELEASE)
            super()._announce_cancelled(*args, **kwargs)

    return Request


def _track(sender: Any, request: Any, **_: object) -> None:
    delivery = getattr(getattr(request, "message", None), "delivery", None)
    if not isinstance(delivery, Delivery):
        return
    if is_batches_task(request.task):
        delivery.is_tracked = True
        track_batches(request.task)
    # Another strategy may run tasks without their requests.
    elif request.task.Strategy == "celery.worker.strategy:default":
        delivery.is_tracked = True
        request.__class__ = _tracking(request.__class__, sender.controller)
        if request.delivery_info.get("redelivered") and (report := rejoin_chord(request)):
            delivery.end(report)


signals.task_received.connect(_track)
