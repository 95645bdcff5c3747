"""The results of the client's calls. Field names and units are those of the HTTP API."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, Literal

from .errors import JobFailedError
from .settings import Duration, Key, LimitSettings, QueueSettings, Retry, ScheduleSettings, WebhookSettings
from .settings import JobState as JobState

RunState = Literal[
    "buffered", "blocked", "available", "running", "retrying", "completed", "failed", "cancelled"
]


@dataclass(frozen=True)
class LimitCounts:
    """The number of a rate limit's checks by outcome, and of its keys."""

    allowed: int
    near: int
    rejected: int
    shadow: int
    keys: int
    evicted: int
    overrides: int


@dataclass(frozen=True)
class Limit:
    """A rate limit. `counts` is None in the result of `limits.set`."""

    name: str
    limit: int
    window: str | None
    counts: LimitCounts | None
    owner: str | None
    blocked_reason: str | None
    settings: LimitSettings = field(repr=False)
    """The whole definition, in the form that `set` accepts."""


@dataclass(frozen=True)
class LimitOverride:
    """The limit of one key, which replaces that of its rate limit."""

    key: str
    limit: int
    burst: int | None
    expires_at_ms: int | None
    """When the override is deleted, in milliseconds since the Unix epoch, or None if it is permanent."""


@dataclass(frozen=True)
class LimitCheck:
    """The result of a rate limit check. It is true if the request is allowed."""

    allowed: bool
    name: str | None
    limit: int | None
    remaining: int | None
    reset_ms: float | None
    retry_after_ms: float | None
    """The time until the same check can succeed, or None if its cost can never fit."""
    rejected_by: list[str] | None
    lease: str | None
    """The slot taken from a concurrency limit. Pass it to `limits.release`."""
    error: str | None
    """Why the broker could not evaluate the limit. `allowed` then follows the limit's `on_error`."""
    headers: dict[str, str]
    """The RateLimit, RateLimit-Policy and Retry-After headers for your own response."""

    def __bool__(self) -> bool:
        return self.allowed


@dataclass(frozen=True)
class Counter:
    """A counter and its signed 64-bit value."""

    name: str
    value: int


@dataclass(frozen=True)
class LockHolder:
    """A client that holds a lock."""

    token: int
    owner: str
    data: str
    limit: int
    ttl_ms: int
    delay_ms: int
    expires_in_ms: int


@dataclass(frozen=True)
class LockWaiter:
    """A client that waits for a lock."""

    owner: str
    data: str


@dataclass(frozen=True)
class Lock:
    """The state of a lock. A free lock has no holders."""

    name: str
    holders: list[LockHolder]
    waiting: int
    waiters: list[LockWaiter] | None


@dataclass(frozen=True)
class JobCounts:
    """The number of a queue's jobs in each state. A job that waits for a retry is delayed."""

    waiting: int
    delayed: int
    blocked: int
    running: int
    completed: int
    failed: int
    cancelled: int


@dataclass(frozen=True)
class QueueStatus:
    """Whether a queue's jobs are being processed. It is stalled if jobs wait, but none has started lately."""

    paused: bool
    workers: int
    oldest_waiting_ms: int | None
    unhandled: int
    """The number of waiting jobs for which no worker has a handler."""
    stalled: bool
    recently_failed: int
    """The number of failed jobs that ended in the last hour."""


@dataclass(frozen=True)
class Queue:
    """A job queue."""

    name: str
    counts: JobCounts
    status: QueueStatus
    owner: str | None
    blocked_reason: str | None
    settings: QueueSettings = field(repr=False)
    """The whole definition, in the form that `set` accepts."""


@dataclass(frozen=True)
class NewJob:
    """A job for `jobs.enqueue_many`. The fields are the arguments of `jobs.enqueue`."""

    payload: Any
    delay: Duration | datetime = 0
    priority: int = 0
    deduplication_id: Key | None = None
    timeout: Duration | None = None
    group: Key | None = None
    depends_on: "Sequence[str | EnqueuedJob] | None" = None
    """Enqueued jobs, job IDs, or "#N" for the earlier job with index N in the same batch."""
    name: str | None = None
    retry: Retry | None = None
    debounce: bool = False
    run_at: datetime | None = None
    at_most_once: bool = False


@dataclass(frozen=True)
class EnqueuedJob:
    """A stored job. `duplicate` is true if `id` is an existing job with the same deduplication ID."""

    id: str
    duplicate: bool


@dataclass(frozen=True)
class BulkResult:
    """The outcome of a bulk action. `skipped` counts the selected jobs whose state did not allow it."""

    changed: int
    skipped: int
    selection: str | None = field(default=None, compare=False)
    """Only for a dry run. Add it to the filters to change at most the jobs that were counted."""


@dataclass(frozen=True)
class JobSummary:
    """A job without its payload, result and error."""

    id: str
    queue: str
    name: str | None
    state: JobState
    waiting_reason: Literal["no-handler", "isolated", "debounced"] | None
    retry: Retry | None
    priority: int
    attempt: int
    enqueued_at: datetime
    due_at: datetime | None
    ended_at: datetime | None
    owner: str | None
    prefetched: bool | None
    """True if the job is running, but still waits in the worker that has prefetched it."""
    stopping: bool
    timeout_ms: int | None


@dataclass(frozen=True)
class ListedJob(JobSummary):
    """A job with its payload and the error of its last attempt."""

    payload: Any
    payload_omitted: bool | None
    """Set if a list has left out a large payload. Get the job to see it."""
    error: str | None
    error_type: str | None
    group: str | None
    depends_on: list[str] | None
    traceparent: str | None
    tracestate: str | None
    deduplication_id: str | None
    schedule_id: str | None
    scheduled_for: datetime | None
    run_id: str | None


@dataclass(frozen=True)
class JobAttempt:
    """One attempt at a job. `progress` is in percent."""

    attempt: int
    outcome: Literal["running", "completed", "failed", "timed-out", "lease-lost", "cancelled"]
    owner: str
    started_at: datetime
    ended_at: datetime | None
    error: str | None
    error_type: str | None
    error_cause: str | None
    error_stack: str | None
    progress: float | None
    log: str


class GuardedResult:
    """Makes `result` raise if the result was dropped, because None would look like a real result."""

    if not TYPE_CHECKING:  # mypy would accept any attribute.

        def __getattribute__(self, name):
            if name == "result" and self.error_type == "ResultDropped":
                raise JobFailedError(f"job {self.id} in queue {self.queue} has no result: {self.error}")
            return super().__getattribute__(name)


@dataclass(frozen=True)
class Job(ListedJob, GuardedResult):
    """A job with its handler's result, its last 10 ended attempts and any running one, oldest first."""

    result: Any = field(repr=False, compare=False)
    """Raises `JobFailedError` if the job completed, but its result was dropped."""
    result_omitted: bool | None
    attempts: list[JobAttempt]


@dataclass(frozen=True)
class JobErrorMessage:
    """The failed jobs with similar messages. `error` is that of `job_id`, which failed last."""

    error: str
    count: int
    job_id: str
    fingerprint: str


@dataclass(frozen=True)
class JobErrorGroup:
    """The failed jobs whose last error has the same class, with the most frequent messages."""

    error_type: str
    count: int
    messages: list[JobErrorMessage]
    failed_at: datetime


@dataclass(frozen=True)
class JobErrors:
    """The 20 most frequent classes of error in a queue. `other` counts the remaining failed jobs."""

    errors: list[JobErrorGroup]
    other: int
    truncated: bool = False
    """Whether some failed jobs belong to none of the listed messages."""


@dataclass(frozen=True)
class Run:
    """One run of a schedule."""

    run_id: str
    schedule_id: str
    state: RunState
    queue: str | None
    job_id: str | None
    scheduled_for: datetime
    fired_at: datetime
    ended_at: datetime | None
    attempt: int
    owner: str
    error: str | None
    stopping: bool


@dataclass(frozen=True)
class ScheduleState:
    """The progress of a schedule."""

    paused: bool
    next: datetime | None
    due: datetime | None
    last: datetime | None
    backfill: datetime | None
    runs: int
    missed: int
    last_run: Run | None
    owner: str | None
    blocked_reason: str | None
    warning: str | None = None


@dataclass(frozen=True)
class Schedule:
    """A cron schedule."""

    id: str
    pattern: str
    state: ScheduleState
    settings: ScheduleSettings = field(repr=False)
    """The whole definition, in the form that `set` accepts."""


@dataclass(frozen=True)
class WebhookMissed:
    """The records that a webhook has neither delivered nor dead-lettered."""

    count: int
    first_at: datetime | None
    last_at: datetime | None
    unread: int
    """The records that were deleted before the webhook read them. Not all may match its filter."""


@dataclass(frozen=True)
class WebhookState:
    """The delivery progress of a webhook."""

    status: Literal["active", "paused", "disabled"]
    reason: str | None
    since: datetime | None
    failing_since: datetime | None
    missing_topics: list[str]
    lag: int | None
    breaker: str | None
    in_flight: int
    waiting: int
    delivered: int
    failed: int
    dead: int
    owner: str | None
    blocked_reason: str | None
    missed: WebhookMissed | None = None
    warning: str | None = None
    throttled_until: datetime | None = None


@dataclass(frozen=True)
class WebhookSecret:
    """A description of a webhook's signing secret, without the secret itself."""

    ends_with: str
    until: datetime | None
    public_key: str | None


@dataclass(frozen=True)
class Webhook:
    """A webhook."""

    id: str
    url: str
    topics: list[str]
    tenant: str | None
    state: WebhookState
    secrets: list[WebhookSecret]
    secret: str | None = field(repr=False)
    """The signing secret. The broker returns it only when it is new."""
    settings: WebhookSettings = field(repr=False)
    """The whole definition, in the form that `set` accepts."""


@dataclass(frozen=True)
class Receipt:
    """Where a record is stored. `timestamp` is in milliseconds since 1970."""

    partition: int
    offset: int
    timestamp: int


@dataclass(frozen=True)
class EventId:
    """A webhook event's ID, which its receivers get in the header `webhook-id`."""

    id: str


@dataclass(frozen=True)
class SentEvent(EventId, Receipt):
    """A webhook event's ID, and where the event is stored."""


@dataclass(frozen=True)
class WebhookTest:
    """The outcome of a webhook's test request. `status` and `response` are the receiver's."""

    message: str
    state: Literal["delivered", "failed", "throttled", "gone"]
    status: int | None
    response: str | None
    error: str | None
    duration_ms: float


@dataclass(frozen=True)
class WebhookDeadLetter:
    """The position of the dead letter from which a redrive or replay has read a record."""

    topic: str
    partition: int
    offset: int


@dataclass(frozen=True)
class WebhookAttempt:
    """An entry in a webhook's delivery log. `type` determines which fields are set."""

    id: str
    type: Literal["attempt", "missed", "breaker", "disabled"]
    webhook: str
    tenant: str | None
    event_type: str | None
    at: datetime
    message: str | None
    topic: str | None
    partition: int | None
    offset: int | None
    attempt: int | None
    state: str | None
    status: int | None
    response: str | None
    error: str | None
    duration_ms: float | None
    next: datetime | None
    count: int | None
    reason: str | None
    last_offset: int | None = None
    dead_letter: WebhookDeadLetter | None = None


@dataclass(frozen=True)
class PortalLink:
    """A link with which one tenant manages its webhooks in a browser."""

    id: str
    tenant: str
    url: str = field(repr=False)
    """Contains a secret, so give it only to a signed-in user of the tenant."""
    expires_at: datetime
    owner: str | None
