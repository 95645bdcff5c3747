"""The state of a leased job in a Celery worker, from its arrival to its last report."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Literal

from celery.worker import state

from .._celery_relay import RELEASE
from .._codec import JsonObject
from .._failure import failure_of

_STACK_LENGTH_MAX = 8000

Decision = Literal["start", "cancelled", "withdrawn"]


def failure(error: BaseException, stack: str | None = None) -> JsonObject:
    """Returns a permanent failure, because Celery retries a task by publishing a new message."""
    return {
        **failure_of(error),
        "retryable": False,
        **({"error_stack": stack[-_STACK_LENGTH_MAX:]} if stack else {}),
    }


def failed(error_type: str, error: str) -> JsonObject:
    return {"action": "fail", "error": error, "error_type": error_type, "retryable": False}


def revoked(reason: str) -> JsonObject:
    return {**failed("TaskRevokedError", f"Celery discarded the task: {reason}"), "cancel": True}


def completed(task_state: str, **details: object) -> JsonObject:
    return {"action": "complete", "result": {"state": task_state, **details}}


class Delivery:
    """A leased job. Its task runs only after the broker has stored its start.

    It ends when Celery has acknowledged it and its outcome is known. Any thread can call its methods.
    """

    def __init__(
        self, queue: str, send: Callable[..., None], call_soon: Callable[[Callable[[], object]], None]
    ) -> None:
        """`send` takes the fields of a command for the relay. `call_soon` calls in Celery's event loop."""
        self.queue = queue
        self.is_tracked = False
        """Whether the task will call `dispatch` before it runs, and give its outcome."""
        self.is_start_requested = False
        self.decision: Decision | None = None
        self.is_dispatched = False
        """Whether the pool may start the task without notice, so that it can no longer be withdrawn."""
        self.is_started = False
        self._send, self._call_soon = send, call_soon
        self._message: Any = None
        self._lock = threading.RLock()
        self._decided = threading.Event()
        self._resume: Callable[[], object] | None = None
        self._acks_late = self._is_acknowledged = self._is_ended = False
        self._outcome: JsonObject | None = None
        self._settling_count = 0

    def attach(self, message: Any) -> bool:
        """Links the message that a consumer is about to receive. Returns False if the job was withdrawn."""
        with self._lock:
            if not self._is_ended:
                message.delivery, self._message = self, message
            return not self._is_ended

    def request_start(self, acks_late: bool, resume: Callable[[], object] | None = None) -> None:
        """Asks the broker to store the start. With the decision, the event loop calls `resume`."""
        with self._lock:
            self._resume, self._acks_late = resume, acks_late
            if self.decision:
                self.decide(self.decision)
            elif not self.is_start_requested:
                self._send(acknowledge=not acks_late, may_wait=resume is not None)
            self.is_start_requested = True

    def decide(self, decision: Decision) -> None:
        """A refusal replaces a permission to start, but not the reverse."""
        with self._lock:
            if self.decision in (None, "start"):
                self.decision = decision
            self._decided.set()
            if self._resume:
                self._call_soon(self._resume)
            self._resume = None

    def dispatch(self) -> bool:
        """Waits for the decision that `request_start` asked for. Returns whether the task may run."""
        self._decided.wait()
        with self._lock:
            self.is_dispatched = self.is_dispatched or self.decision == "start"
            if self.decision == "withdrawn":
                self.withdraw()
            return self.is_dispatched

    def withdraw(self) -> None:
        """Returns the job to its queue, unless the task may have started."""
        with self._lock:
            if not self.is_dispatched and (self.is_tracked or self._message is None):
                self.end(RELEASE)
            self.decide("withdrawn")

    def close(self) -> None:
        """Gives up a job whose task is not known to run. A child process may just have received it."""
        with self._lock:
            if not self.is_started:
                self.end({"action": "abandon"} if self.is_dispatched else RELEASE)

    def acknowledge(self) -> None:
        was_acknowledged, self._is_acknowledged = self._is_acknowledged, True
        if self._acks_late and not (was_acknowledged or self._outcome or self._is_ended):
            self._send(acknowledge=True)  # The application has acknowledged a running task.
        if not self.is_tracked and (message := self._message):
            self._outcome = self._outcome or _untracked_outcome(message)
        self._end_if_settled()

    def reject(self, requeue: bool) -> None:
        if requeue:
            return self.end(RELEASE)
        self.record(
            failed("MessageRejected", "the task is not registered, or the worker rejected its message")
        )
        self.acknowledge()

    def record(self, outcome: JsonObject) -> None:
        """Keeps the first outcome. A time limit, for example, is followed by the loss of the child."""
        self._outcome = self._outcome or outcome
        self._end_if_settled()

    @contextmanager
    def settling(self, outcome: JsonObject) -> Iterator[JsonObject]:
        """Records an outcome, and yields the one that is kept. The block can change it before it is sent."""
        with self._lock:
            self._settling_count += 1
            self._outcome = self._outcome or outcome
        try:
            yield self._outcome
        finally:
            with self._lock:
                self._settling_count -= 1
            self._end_if_settled()

    def _end_if_settled(self) -> None:
        if self._is_acknowledged and self._outcome and not self._settling_count:
            self.end(self._outcome)

    def end(self, report: JsonObject) -> None:
        with self._lock:
            if not self._is_ended:
                # The delivery and its message refer to each other.
                self._is_ended, self._message = True, None
                self._send(report=report)
                self.decide("withdrawn")


def _untracked_outcome(message: Any) -> JsonObject:
    """Celery discards some messages before it announces a request, and other consumers have none."""
    if message.headers.get("id") in state.revoked:
        return revoked("revoked or expired")
    if "task" in message.headers:
        try:
            message.decode()
        except Exception as error:
            return failure(error)
    # A failure would raise an alert and stay for every message, although most have succeeded.
    unknown = failed("OutcomeUnknown", "the consumer acknowledged the message without reporting an outcome")
    return {**unknown, "cancel": True}
