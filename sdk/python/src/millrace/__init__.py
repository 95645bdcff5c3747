"""Client for Millrace's jobs, rate limits, locks, counters, schedules and webhooks.

Start with `Millrace` or `AsyncMillrace`. Result types are in `millrace.models`, the rate limit middleware
is in `millrace.asgi`, `millrace.wsgi` and `millrace.django`, and fakes for tests are in `millrace.testing`.
The backend for Django's Tasks API is in `millrace.django_tasks`.
"""

from ._client import AsyncMillrace, Millrace
from ._job import LeasedJob, current_job
from ._lease import HeldLock
from ._locks import AsyncElection
from ._outbox import AsyncOutbox, Outbox
from ._sync import Election, Worker
from ._tasks import Task, TaskJob
from ._worker import AsyncWorker
from .errors import (
    AuthenticationError,
    ConflictError,
    InvalidPayloadError,
    InvalidRequestError,
    JobFailedError,
    LeaseLostError,
    LockLostError,
    LockTimeoutError,
    MillraceError,
    NonRetryableError,
    NotFoundError,
    PayloadTooLargeError,
    PermissionDeniedError,
    QueueNotFoundError,
    QuotaExceededError,
    SnoozeError,
    UnavailableError,
)
from .models import Job, LimitCheck, NewJob

__all__ = [
    "AsyncElection",
    "AsyncMillrace",
    "AsyncOutbox",
    "AsyncWorker",
    "AuthenticationError",
    "ConflictError",
    "Election",
    "HeldLock",
    "InvalidPayloadError",
    "InvalidRequestError",
    "Job",
    "JobFailedError",
    "LeaseLostError",
    "LeasedJob",
    "LimitCheck",
    "LockLostError",
    "LockTimeoutError",
    "Millrace",
    "MillraceError",
    "NewJob",
    "NonRetryableError",
    "NotFoundError",
    "Outbox",
    "PayloadTooLargeError",
    "PermissionDeniedError",
    "QueueNotFoundError",
    "QuotaExceededError",
    "SnoozeError",
    "Task",
    "TaskJob",
    "UnavailableError",
    "Worker",
    "current_job",
]
