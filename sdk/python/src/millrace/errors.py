"""The errors that the client raises. You can also import them from `millrace`."""

from datetime import datetime, timedelta, timezone

_SNOOZE_SECONDS_MAX = 366 * 86_400


class MillraceError(Exception):
    """The base class of every error that the client raises."""

    def __init__(self, detail: str, status: int | None = None, type: str | None = None) -> None:
        super().__init__(detail)
        self.detail = detail
        """What failed, and how to fix it."""
        self.status = status
        """The HTTP status, or None if no broker responded."""
        self.type = type
        """The stable problem type, such as `queue-not-found`, if the broker returned one."""


class AuthenticationError(MillraceError):
    """The credentials are missing, wrong or expired."""


class PermissionDeniedError(MillraceError):
    """An ACL or the broker's configuration forbids the request."""


class InvalidRequestError(MillraceError):
    """An argument is invalid. Repeating the request cannot succeed."""


class PayloadTooLargeError(InvalidRequestError):
    """A job's payload exceeds `service.value.bytes.max` (16 MiB by default), or a request is too large."""


class NotFoundError(MillraceError):
    """The resource does not exist."""


class QueueNotFoundError(NotFoundError):
    """The queue does not exist. Create it with `queues.set`."""


class ConflictError(MillraceError):
    """The request is not possible in the resource's current state."""


class QuotaExceededError(MillraceError):
    """The request exceeds a cap, or your share of the broker's memory budget."""


class UnavailableError(MillraceError):
    """No broker completed the request in time. A change may still have been applied."""


class LockTimeoutError(MillraceError):
    """Another client still held the lock when the timeout ended."""


class LockLostError(MillraceError):
    """The lock was lost before its scope ended, so another client may hold it."""


class LeaseLostError(MillraceError):
    """A handler must stop: the job was cancelled or timed out, its lease was lost, or the worker stops."""


class JobFailedError(MillraceError):
    """A task's job has no result: it failed permanently, was cancelled, or its result was dropped."""


class NonRetryableError(Exception):
    """Raise this in a job handler to fail the job permanently, even if attempts remain."""


class InvalidPayloadError(NonRetryableError):
    """A job's payload does not fit the parameters of its task. The job fails permanently."""


class SnoozeError(Exception):
    """Raise this in a job handler to run the job again after `delay` seconds, without using an attempt.

    `delay` can also be a `datetime`. A negative delay or a time in the past means now.
    """

    def __init__(self, delay: float | timedelta | datetime) -> None:
        if isinstance(delay, datetime) and delay.utcoffset() is not None:
            delay = delay - datetime.now(timezone.utc)
        if isinstance(delay, timedelta):
            delay = delay.total_seconds()
        if not (isinstance(delay, int | float) and delay <= _SNOOZE_SECONDS_MAX):
            raise InvalidRequestError(
                f"a snooze must be up to 366 days, or a datetime with a time zone; got {delay!r}"
            )
        self.delay = max(delay, 0)
        super().__init__(self.delay)
