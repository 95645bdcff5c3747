"""The keyword arguments that define resources. Names and units are those of the HTTP API.

A broker's `/docs` page describes each field. A field whose name ends in `_ms` also accepts a `timedelta`.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Literal
from uuid import UUID

from typing_extensions import Required, TypedDict

Duration = float | timedelta
"""A number of seconds, or a `timedelta`."""

Key = str | int | UUID
"""A key, group or tenant. It is sent as text, so 17 and "17" are the same."""

JobState = Literal["waiting", "delayed", "blocked", "running", "completed", "failed", "cancelled"]

Algorithm = Literal[
    "token_bucket",
    "leaky_bucket",
    "gcra",
    "fixed_window",
    "sliding_window",
    "sliding_counter",
    "sliding_log",
    "concurrency",
]


class Changes(TypedDict, total=False):
    """The base of the arguments of `set`, which keeps the settings that you omit."""

    unset: Sequence[str]
    """The settings that return to their defaults, by name or by a path such as "retry.attempts"."""


class LimitSettings(TypedDict, total=False):
    """A rate limit, which needs `limit`. `window`, `lease` and `sync` are durations such as "1m"."""

    limit: int
    window: str
    algorithm: Algorithm
    zone: str
    burst: int
    parts: int
    rounding: Literal["interpolate", "conservative"]
    lease: str
    match: Mapping[str, str]
    replaces: Sequence[str]
    shares: Mapping[str, float]
    shadow: bool
    events: str
    on_error: Literal["allow", "deny"]
    mode: Literal["strict", "leased", "eventual"]
    sync: str
    envoy: Mapping[str, Any]
    keys: int


class LimitChanges(LimitSettings, Changes):
    pass


class Retry(TypedDict, total=False):
    """The retry policy of jobs. The delay doubles after each attempt."""

    attempts: int
    delay_ms: int | timedelta
    delay_max_ms: int | timedelta
    jitter: float
    stalls: int


class JobRateLimit(TypedDict, total=False):
    """How many attempts can start per `window`, which is a duration such as "1m"."""

    limit: Required[int]
    window: Required[str]
    algorithm: Literal["sliding_window", "fixed_window", "token_bucket", "leaky_bucket"]
    burst: int


class QueueSettings(TypedDict, total=False):
    """A job queue. Limits apply across all workers. `dead_letter` is a topic."""

    retry: Retry
    timeout_ms: int | timedelta
    concurrency: int
    rate_limit: JobRateLimit
    group_concurrency: int
    group_rate_limit: JobRateLimit
    dead_letter: str
    retention_ms: int | timedelta
    """How long to keep a completed or cancelled job. Default: 7 days."""
    retention_jobs: int
    """The maximum number of completed jobs to keep, and of cancelled jobs. Default: 10,000."""
    failed_retention_ms: int | timedelta
    """How long to keep a failed job. Default: until it is retried or deleted."""
    failed_retention_jobs: int
    """The maximum number of failed jobs to keep. Default: no limit."""
    deduplication_window_ms: int | timedelta
    """How long after enqueueing a deduplication ID stays in use, even if its job has finished. Default: 0."""


class QueueChanges(QueueSettings, Changes):
    pass


class JobFilter(TypedDict, total=False):
    """The jobs that a bulk action selects. The fields are those of `jobs.list`."""

    name: str
    state: JobState
    id: str
    search: str
    error_type: str
    error_fingerprint: str
    since: datetime
    until: datetime
    selection: str
    """The `selection` of a dry run. It excludes the jobs that started to match later."""


class ScheduleTarget(TypedDict, total=False):
    """The receiver of a schedule's runs: one of `topic`, `webhook` and `queue`."""

    topic: str
    webhook: str
    queue: str
    name: str
    payload: Any
    priority: int
    retry: Retry
    timeout_ms: int | timedelta
    group: Key
    key: Key | None
    value: str | None
    headers: Mapping[str, str]


class Misfire(TypedDict, total=False):
    """Which missed runs a schedule fires after downtime."""

    policy: Literal["fire_once", "fire_all", "skip", "window"]
    window_ms: int | timedelta
    max: int


class ScheduleOptions(TypedDict, total=False):
    """The optional settings of a schedule. `start` and `end` are RFC 3339 timestamps."""

    dialect: Literal["millrace", "unix", "kubernetes", "quartz"]
    zone: str
    dst: Literal["vixie", "skip", "literal"]
    jitter_ms: int | timedelta
    exclude: Sequence[str]
    start: str
    end: str
    limit: int
    misfire: Misfire
    overlap: Literal["skip", "buffer_one", "buffer_all", "cancel_other", "terminate_other", "allow_all"]
    deadline_ms: int | timedelta
    depends_on: Mapping[str, Any]


class ScheduleSettings(ScheduleOptions):
    """A cron schedule."""

    pattern: str
    target: ScheduleTarget


class ScheduleOptionChanges(ScheduleOptions, Changes):
    pass


class ScheduleChanges(ScheduleOptionChanges, total=False):
    pattern: str
    target: ScheduleTarget


class WebhookRetry(TypedDict, total=False):
    """The delays between a webhook's delivery attempts."""

    schedule_ms: Sequence[int | timedelta]
    profile: Literal["standard", "short", "long"]
    jitter: float


class WebhookSettings(TypedDict, total=False):
    """A webhook, which delivers the records of `topics` to `url`. It needs both."""

    url: str
    topics: Sequence[str]
    tenant: Key
    all_tenants: bool
    status_topic: str
    description: str
    starts_at: Literal["latest", "earliest"]
    event_types: Sequence[str]
    filter: Sequence[Mapping[str, Any]]
    projection: Mapping[str, str]
    mode: Literal[
        "standard", "svix", "github", "stripe", "cloudevents_binary", "cloudevents_structured", "raw"
    ]
    body: Literal["json", "as_is", "envelope"]
    headers: Mapping[str, str]
    handshake: bool
    ordering: Literal["none", "key", "partition"]
    concurrency: int
    rate_limit: Mapping[str, Any]
    timeout_ms: int | timedelta
    retry: WebhookRetry
    breaker: Mapping[str, Any] | None
    max_parked: int
    when_parked_full: Literal["shorten_retries", "wait", "dead_letter"]
    dead_letter: str
    disable_after_ms: int | timedelta | None
    tls: Mapping[str, Any]
    secret: str


class WebhookChanges(WebhookSettings, Changes):
    pass


class PortalLinkSettings(TypedDict, total=False):
    """A link to a tenant's portal. `endpoint_settings` apply to the webhooks that the tenant creates."""

    topics: Sequence[str]
    event_types: Sequence[str]
    ttl_ms: int | timedelta
    endpoint_settings: Mapping[str, Any]


class ReplaySelection(TypedDict, total=False):
    """The records that a webhook delivers again. `since` and `until` are RFC 3339 timestamps."""

    topic: str
    partition: int
    since: str
    until: str
    from_offset: int
    until_offset: int
    status: Literal["failed"]
    messages: Sequence[str]
