"""Client for Millrace's jobs, rate limits, locks, counters, schedules and webhooks.

Start with `Millrace` or `AsyncMillrace`. Result types are in `millrace.models`, and the rate limit
middleware is in `millrace.asgi`.
"""

from ._client import AsyncMillrace, Millrace
from ._lease import HeldLock, LeasedJob
from ._locks import AsyncElection
from ._sync import Election, Worker
from ._worker import AsyncWorker
from .errors import (
    AuthenticationError,
    ConflictError,
    InvalidRequestError,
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
    UnavailableError,
)
from .models import Job, LimitCheck, NewJob

__all__ = [
    "AsyncElection",
    "AsyncMillrace",
    "AsyncWorker",
    "AuthenticationError",
    "ConflictError",
    "Election",
    "HeldLock",
    "InvalidRequestError",
    "Job",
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
    "PayloadTooLargeError",
    "PermissionDeniedError",
    "QueueNotFoundError",
    "QuotaExceededError",
    "UnavailableError",
    "Worker",
]
