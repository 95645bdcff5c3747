"""Publishes the members of a group, or of a chord's header, in batches.

Kombu cannot tell a transport where a group ends, so the hook is in Celery's `group`.
"""

import time
from collections import deque
from collections.abc import Callable
from contextvars import ContextVar
from functools import partial, wraps
from typing import Any

from celery import group, signals

from .._batcher import BATCH_ITEMS_MAX
from .._codec import BODY_BYTES_MAX, JsonObject, encode
from ._broker import Broker

# A generator can take any time to yield the members, and Celery promises that they start meanwhile.
_HOLD_SECONDS = 0.5

_current: ContextVar["Batch | None"] = ContextVar("millrace_batch", default=None)


class Batch:
    """The messages that a group has published, and that the broker has not stored yet."""

    def __init__(self, producer: Any, retry_policy: JsonObject) -> None:
        self._producer, self._retry_policy = producer, retry_policy
        self.task_ids: set[str] = set()
        """The members. A generator or a signal's receiver can publish other tasks meanwhile."""
        self.due_at = time.monotonic() + _HOLD_SECONDS
        self.steps: deque[Callable[[], object]] = deque()
        """The requests, in order. A repeated step adds no second job."""
        self._open: dict[tuple[Broker, str], tuple[list[JsonObject], int]] = {}
        """For each queue, the jobs of its last step and their bytes."""
        self._error: BaseException | None = None

    def admit(self, member: Any) -> object:
        """Records the IDs in one of Celery's tuples of signature, result and group ID, and returns it."""
        result = member[1]
        while result is not None:  # The first task of a chain has the last parent.
            self.task_ids.add(result.id)
            result = result.parent
        return member

    def enqueue(self, broker: Broker, queue: str, job: JsonObject) -> None:
        jobs, size = self._open.get((broker, queue), ([], 0))
        job_size = len(encode(job, "request"))
        if not 0 < len(jobs) < BATCH_ITEMS_MAX or size + job_size > BODY_BYTES_MAX / 2:
            jobs, size = [], 0
            self.steps.append(partial(broker.enqueue, queue, jobs, {}))
        jobs.append(job)
        self._open[broker, queue] = jobs, size + job_size

    def flush(self) -> None:
        """Stores the messages, with the retries and errors of a publish. A failure is final."""
        if self._error:
            raise self._error
        self._open.clear()
        try:
            while self.steps:
                self._producer.connection.ensure(self._producer, self._step, **self._retry_policy)()
        except BaseException as error:
            self._error = error
            raise
        self.due_at = time.monotonic() + _HOLD_SECONDS

    def _step(self) -> None:
        self.steps[0]()
        self.steps.popleft()

    def close(self) -> None:
        """Makes the batch inert, because a copy of the context can outlive the group."""
        self.task_ids.clear()
        self.steps.clear()
        self._error = None


def batch_for(headers: JsonObject, is_event: bool) -> Batch | None:
    """Returns the batch that may hold a message. Otherwise stores the earlier messages, to keep the order."""
    if not (batch := _current.get()):
        return None
    if task := headers.get("task"):
        # Celery sends these signals when the transport returns, and their receivers expect a stored task.
        is_observed = signals.after_task_publish.has_listeners(task) or signals.task_sent.receivers
        if headers.get("id") in batch.task_ids and not is_observed:
            return batch
    elif is_event and batch.steps:
        return batch
    batch.flush()
    return None


_apply_tasks = group._apply_tasks


@wraps(_apply_tasks)
def _apply_in_batches(
    self: Any, tasks: Any, producer: Any = None, app: Any = None, *args: object, **options: Any
) -> list[object]:
    """With another transport, the batch stays empty."""
    app, results = app or self.app, []
    policy = {**app.conf.task_publish_retry_policy, **(options.get("retry_policy") or {})}
    if not (app.conf.task_publish_retry if options.get("retry") is None else options["retry"]):
        policy = {"max_retries": 0}
    if outer := _current.get():
        outer.flush()
    with app.producer_or_acquire(producer) as producer:
        token = _current.set(batch := Batch(producer, policy))
        try:
            for result in _apply_tasks(self, map(batch.admit, tasks), producer, app, *args, **options):
                results.append(result)
                if time.monotonic() > batch.due_at:
                    batch.flush()
        except Exception:
            batch.flush()  # As without a batch, the members before the faulty one are published.
            raise
        else:
            batch.flush()
        finally:
            _current.reset(token)
            batch.close()
    return results


group._apply_tasks = _apply_in_batches
