"""The calls of each service, for asyncio. `_sync.py` derives the blocking forms from these."""

import builtins
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Literal

from typing_extensions import Self, Unpack

from ._attempt import AsyncHandler
from ._batcher import Send
from ._bridge import block_on_loop, is_inline, sleep
from ._codec import (
    OMITTED,
    JsonObject,
    as_text,
    decode,
    present,
    scope,
    seconds,
    settings_body,
)
from ._django import with_async_connections
from ._lease import HeldLock
from ._options import WorkerOptions, checked_body
from ._request import Policy, backoff, error_for, is_transient, path
from ._router import Route
from ._tracing import send_span
from ._transport import Transport
from ._worker import AsyncWorker, wrap_handlers
from ._writes import (
    EVENT_TOPIC,
    NAME,
    NOT_EMPTY,
    TOPIC,
    Headers,
    event_body,
    event_record,
    increment_body,
    job_body,
    keyed,
    record_body,
    text,
)
from .errors import (
    InvalidRequestError,
    MillraceError,
    NotFoundError,
    QueueNotFoundError,
    QuotaExceededError,
    UnavailableError,
)
from .models import (
    BulkResult,
    Counter,
    EnqueuedJob,
    Job,
    JobErrors,
    JobState,
    JobSummary,
    Limit,
    LimitCheck,
    LimitOverride,
    ListedJob,
    NewJob,
    PortalLink,
    Queue,
    Receipt,
    Run,
    RunState,
    Schedule,
    SentEvent,
    Webhook,
    WebhookAttempt,
    WebhookTest,
)
from .settings import (
    Duration,
    JobFilter,
    Key,
    LimitChanges,
    LimitSettings,
    PortalLinkSettings,
    QueueChanges,
    QueueSettings,
    ReplaySelection,
    Retry,
    ScheduleChanges,
    ScheduleSettings,
    WebhookChanges,
    WebhookSettings,
)

_WEBHOOK_TIMEOUT_SECONDS_MAX = 30
_DEFAULT_POLICY = Policy()
# If more threads than this send checks or increments at once, the background loop batches the others.
_UNBATCHED_MAX = 8


class Service:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._fence: tuple[tuple[str, str], ...] = ()

    async def _call(
        self,
        method: str,
        target: str,
        body: object = None,
        policy: Policy = _DEFAULT_POLICY,
        route: Route | None = None,
    ) -> JsonObject:
        if self._fence:
            policy = replace(policy, headers=policy.headers + self._fence)
        return await self._transport.call(method, target, body, policy, route)

    async def _batched(self, route: Route, target: str, item: JsonObject, send: Send) -> JsonObject:
        """Lets an item share a request with the concurrent ones that have the same target and leader."""
        if not is_inline.get():
            leader = self._transport.router.leader_of(route)
            return await self._transport.session.batcher.add((target, leader), item, send)
        senders = self._transport.blocking_session.unbatched
        if len(senders) >= _UNBATCHED_MAX:
            return block_on_loop(self._batched(route, target, item, send))
        try:
            senders.add(send)
            return next(iter(await send([item])), {})
        finally:
            senders.discard(send)


class FenceableService(Service):
    def fenced_by(self, lock: HeldLock) -> Self:
        """Returns these calls with a lock's fencing token. A change raises `ConflictError` if it is stale."""
        fenced = type(self)(self._transport)
        fenced._fence = ("Fence-Lock", lock.name), ("Fence-Token", str(lock.token))
        return fenced


class AsyncLimits(Service):
    """Rate limits. A `domain` is a namespace of limits. Default: "default"."""

    async def set(self, name: str, *, domain: str | None = None, **changes: Unpack[LimitChanges]) -> Limit:
        """Creates a rate limit, as in `set("login", limit=3, window="1m")`, or changes the given settings."""
        target = path("/v1/limits/{}", name, domain=domain)
        return decode(Limit, await self._call("PATCH", target, checked_body(changes, LimitChanges)))

    async def replace(
        self, name: str, *, domain: str | None = None, **settings: Unpack[LimitSettings]
    ) -> Limit:
        """Like `set`, but the settings that you omit return to their defaults."""
        return decode(
            Limit,
            await self._call(
                "PUT", path("/v1/limits/{}", name, domain=domain), checked_body(settings, LimitSettings)
            ),
        )

    async def get(self, name: str, *, domain: str | None = None) -> Limit:
        """Returns a rate limit, or raises `NotFoundError`."""
        return decode(Limit, await self._call("GET", path("/v1/limits/{}", name, domain=domain)))

    def list(self, *, domain: str | None = None) -> AsyncIterator[Limit]:
        """Iterates over the rate limits of a domain."""
        return self._transport.paginate(Limit, "limits", "/v1/limits", domain=domain)

    async def delete(self, name: str, *, domain: str | None = None) -> None:
        """Deletes a rate limit, or raises `NotFoundError`."""
        await self._call("DELETE", path("/v1/limits/{}", name, domain=domain))

    async def partition_by(self, unit: Literal["domain", "key"], *, domain: str | None = None) -> None:
        """Partitions a domain that has no limits yet. With "key", all brokers share its checks."""
        await self._call("PUT", path("/v1/limit-domains/{}", domain or "default"), {"partition_by": unit})

    async def set_override(
        self,
        name: str,
        key: Key,
        *,
        limit: int,
        burst: int | None = None,
        expires_in: str | None = None,
        unset: Sequence[Literal["burst", "expires_in"]] = (),
        domain: str | None = None,
    ) -> LimitOverride:
        """Raises or lowers the limit of one key. `expires_in` is a duration such as "7d".

        An existing override keeps its burst and its expiry, unless you pass or `unset` them.
        """
        target = path("/v1/limits/{}/overrides/{}", name, as_text(key), domain=domain)
        body = present(limit=limit, burst=burst, expires_in=expires_in, unset=unset or None)
        return decode(LimitOverride, await self._call("PATCH", target, body))

    def list_overrides(self, name: str, *, domain: str | None = None) -> AsyncIterator[LimitOverride]:
        """Iterates over the overrides of a rate limit, by key."""
        template = "/v1/limits/{}/overrides"
        return self._transport.paginate(LimitOverride, "overrides", template, name, domain=domain)

    async def delete_override(self, name: str, key: Key, *, domain: str | None = None) -> None:
        """Returns a key to the limit that other keys have. Raises `NotFoundError` if it has no override."""
        await self._call("DELETE", path("/v1/limits/{}/overrides/{}", name, as_text(key), domain=domain))

    async def check(
        self,
        name: str,
        key: Key | None = None,
        *,
        cost: int = 1,
        priority: str | None = None,
        domain: str | None = None,
    ) -> LimitCheck:
        """Consumes `cost` units of a key's quota if available. A rejection is a result, not an error.

        Raises `NotFoundError` for an unknown limit, and `UnavailableError` after `check_timeout`.
        """
        result = await self._submit(domain, present(name=name, key=key, cost=cost, priority=priority))
        return decode(LimitCheck, {"headers": {}, **result})

    async def check_descriptor(
        self,
        descriptor: Mapping[str, Key],
        *,
        cost: int = 1,
        priority: str | None = None,
        domain: str | None = None,
    ) -> LimitCheck:
        """Like `check`, for every limit whose `match` these attributes satisfy. With none, it is allowed."""
        result = await self._submit(
            domain, present(descriptor=_attributes(descriptor), cost=cost, priority=priority)
        )
        return decode(LimitCheck, {"headers": {}, **result})

    async def release_descriptor(
        self, descriptor: Mapping[str, Key], *, lease: str, domain: str | None = None
    ) -> None:
        """Frees the slots of concurrency limits that `check_descriptor` took."""
        await self._act(domain, action="release", descriptor=_attributes(descriptor), lease=lease)

    async def release(
        self, name: str, key: Key | None = None, *, lease: str, domain: str | None = None
    ) -> None:
        """Frees a slot of a concurrency limit. `lease` comes from the check that took the slot."""
        await self._act(domain, action="release", name=name, key=key, lease=lease)

    async def refund(self, name: str, key: Key, *, cost: int = 1, domain: str | None = None) -> None:
        """Returns `cost` units to the quota of a key."""
        await self._act(domain, action="refund", name=name, key=key, cost=cost)

    async def penalty(self, name: str, key: Key, *, cost: int = 1, domain: str | None = None) -> None:
        """Consumes `cost` units, even if that exceeds the quota of the key."""
        await self._act(domain, action="penalty", name=name, key=key, cost=cost)

    async def block(self, name: str, key: Key, duration: str, *, domain: str | None = None) -> None:
        """Rejects every check of a key for a duration such as "10m"."""
        await self._act(domain, action="block", name=name, key=key, **{"for": duration})

    async def reset(self, name: str, key: Key, *, domain: str | None = None) -> None:
        """Clears the usage of a key, and any block."""
        await self._act(domain, action="reset", name=name, key=key)

    async def _act(self, domain: str | None, **fields: object) -> None:
        result = await self._submit(domain, present(**fields))
        if "error" in result:
            raise UnavailableError(result["error"])

    async def _submit(self, domain: str | None, check: JsonObject) -> JsonObject:
        check |= present(key=as_text(check.get("key")))
        target = path("/v1/limit-checks", domain=domain, headers="ratelimit")
        route = self._transport.router.route_of_check(str(domain or "default"), check.get("key", ""))
        policy = self._transport.check_policy

        async def send(checks: list[JsonObject]) -> list[JsonObject]:
            # Only the response to a batch distinguishes `on_error: deny` from an unavailable broker.
            return [*(await self._call("POST", target, checks, policy, route)).get("results", ())]

        match await self._batched(route, target, check, send):
            case {"allowed": _} as result:
                return dict(result)
            case {"error": detail}:
                raise NotFoundError(detail, 404, "not-found")
        raise MillraceError("the response has no result: check that the URL is that of a broker")


def _attributes(descriptor: Mapping[str, Key]) -> JsonObject:
    return {name: as_text(value) for name, value in descriptor.items()}


class AsyncCounters(FenceableService):
    """Durable signed 64-bit counters."""

    async def increment(
        self, namespace: str, name: Key, by: int = 1, *, idempotency_key: Key | None = None
    ) -> int:
        """Adds to a counter, creating it if needed, and returns the new value. Retries never count twice.

        With `idempotency_key`, you can repeat the call for 24 hours. Each counter has its own keys.
        """
        body = increment_body(name, by) | {"get": True}
        namespace, name = text("namespace", namespace, TOPIC), str(body["name"])
        policy = keyed(idempotency_key, "counter", namespace, name)
        target, route = path("/v1/counters/{}", namespace), Route("counters", f"{namespace}/{name}")

        async def send(increments: list[JsonObject]) -> list[JsonObject]:
            if len(increments) == 1:
                return [await self._call("POST", target, increments[0], policy, route)]
            try:
                return [*(await self._call("POST", target, increments, route=route)).get("results", ())]
            except QuotaExceededError as error:
                if error.type != "idempotency-key-too-many":
                    raise
                # One partition had no memory for the key, but the others may have applied their increments.
                raise UnavailableError(error.detail, error.status, error.type) from error

        # Each partition checks a fencing token by itself, so a rejected batch could be applied in part.
        is_alone = self._fence or idempotency_key is not None
        result = (await send([body]))[0] if is_alone else await self._batched(route, target, body, send)
        if "value" not in result:
            raise error_for(409, {"type": "not-counted", "detail": result.get("error")})
        return int(result["value"])

    async def get(self, namespace: str, name: Key) -> int:
        """Returns a counter's value, which is 0 if the counter does not exist."""
        try:
            return await self._value("GET", path("/v1/counters/{}/{}", namespace, as_text(name)))
        except NotFoundError as error:
            # An unknown path, as from a wrong base URL, has the same problem type.
            if not error.detail.startswith("counter "):
                raise
            return 0

    def list(self, namespace: str, *, prefix: str = OMITTED) -> AsyncIterator[Counter]:
        """Iterates over the counters of a namespace."""
        return self._transport.paginate(
            Counter, "counters", "/v1/counters/{}", namespace, **scope(prefix=prefix)
        )

    async def reset(self, namespace: str, name: Key) -> int:
        """Atomically sets a counter to 0 and returns its previous value, or raises `NotFoundError`."""
        return await self._value("POST", path("/v1/counters/{}/{}/reset", namespace, as_text(name)))

    async def delete(self, namespace: str, name: Key) -> int:
        """Deletes a counter and returns its last value, or raises `NotFoundError`."""
        return await self._value("DELETE", path("/v1/counters/{}/{}", namespace, as_text(name)))

    async def _value(self, method: str, target: str) -> int:
        return decode(Counter, await self._call(method, target)).value


class AsyncQueues(Service):
    """Job queues."""

    async def set(self, name: str, **changes: Unpack[QueueChanges]) -> Queue:
        """Creates a queue, or changes the given settings."""
        target = path("/v1/queues/{}", name)
        return decode(Queue, await self._call("PATCH", target, checked_body(changes, QueueChanges)))

    async def replace(self, name: str, **settings: Unpack[QueueSettings]) -> Queue:
        """Like `set`, but the settings that you omit return to their defaults."""
        return decode(
            Queue, await self._call("PUT", path("/v1/queues/{}", name), checked_body(settings, QueueSettings))
        )

    async def get(self, name: str) -> Queue:
        """Returns a queue with its job counts, or raises `QueueNotFoundError`."""
        return decode(Queue, await self._call("GET", path("/v1/queues/{}", name)))

    async def _create_if_missing(self, name: str) -> None:
        """Needs the `alter` permission only if the queue is missing."""
        try:
            await self.get(name)
        except QueueNotFoundError:
            await self.set(name)

    def list(self, *, prefix: str = OMITTED) -> AsyncIterator[Queue]:
        """Iterates over the queues."""
        return self._transport.paginate(Queue, "queues", "/v1/queues", **scope(prefix=prefix))

    async def delete(self, name: str) -> None:
        """Deletes a queue and all its jobs, or raises `QueueNotFoundError`."""
        await self._call("DELETE", path("/v1/queues/{}", name))

    async def pause(self, name: str) -> Queue:
        """Stops jobs from starting. Running jobs continue, and you can still enqueue."""
        return decode(Queue, await self._call("POST", path("/v1/queues/{}/pause", name)))

    async def resume(self, name: str) -> Queue:
        """Resumes a paused queue."""
        return decode(Queue, await self._call("POST", path("/v1/queues/{}/resume", name)))


class AsyncJobs(FenceableService):
    """One-off jobs and the workers that run them."""

    async def enqueue(
        self,
        queue: str,
        payload: object,
        *,
        name: str | None = None,
        delay: Duration | datetime = 0,
        run_at: datetime | None = None,
        priority: int = 0,
        deduplication_id: Key | None = None,
        timeout: Duration | None = None,
        retry: Retry | None = None,
        at_most_once: bool = False,
        debounce: bool = False,
        group: Key | None = None,
        depends_on: Sequence[str | EnqueuedJob] | None = None,
        idempotency_key: Key | None = None,
    ) -> EnqueuedJob:
        """Stores a job that is due after `delay` seconds, or at `run_at`, which needs a time zone.

        `delay` can also be a `datetime`. A negative delay or a time in the past means now.
        A higher `priority` (-255 to 255) runs first.
        If an unfinished job has the same `name` and `deduplication_id`, that job is returned.
        With `debounce`, the new job replaces that job if it waits, and runs after it if it is running.
        A worker selects its handler by `name`. The fields of `retry` replace those of the queue's policy.
        With `at_most_once`, the handler never starts twice: it sets 1 attempt and 0 stalls in `retry`.
        An attempt fails after `timeout` seconds. `group` is a key for the queue's limits, such as a customer.
        The job starts only after the jobs or job IDs in `depends_on`, in the same queue, have completed.
        With `idempotency_key`, you can repeat the call for 24 hours. Each queue has its own keys.
        Raises `QueueNotFoundError`, or `PayloadTooLargeError` if the payload exceeds the broker's limit.
        """
        body = job_body(
            NewJob(
                payload,
                delay,
                priority,
                deduplication_id,
                timeout,
                group,
                depends_on,
                name,
                retry,
                debounce,
                run_at,
                at_most_once,
            )
        )
        policy = keyed(idempotency_key, "job", text("queue", queue, NAME))
        target = path("/v1/queues/{}/jobs", queue)
        with send_span(queue, [body]) as set_attribute:
            job = decode(EnqueuedJob, await self._call("POST", target, body, policy))
            set_attribute("messaging.message.id", job.id)
        return job

    async def enqueue_many(
        self, queue: str, jobs: Sequence[NewJob], *, idempotency_key: Key | None = None
    ) -> builtins.list[EnqueuedJob]:
        """Atomically stores up to 1,000 jobs, of 1 MiB in total. Raises the same errors as `enqueue`."""
        if not jobs:
            return []
        bodies = [job_body(job, index) for index, job in enumerate(jobs)]
        policy = keyed(idempotency_key, "job", text("queue", queue, NAME))
        target = path("/v1/queues/{}/job-batches", queue)
        with send_span(queue, bodies) as set_attribute:
            set_attribute("messaging.batch.message_count", len(bodies))
            response = await self._call("POST", target, {"jobs": bodies}, policy)
        return [decode(EnqueuedJob, job) for job in response["jobs"]]

    async def get(self, queue: str, id: str) -> Job:
        """Returns a job with its result. Raises `NotFoundError` if it is unknown or past its retention."""
        return decode(Job, await self._call("GET", path("/v1/queues/{}/jobs/{}", queue, id)))

    async def find(self, queue: str, deduplication_id: Key, *, name: str = OMITTED) -> Job | None:
        """Returns the latest job with a deduplication ID and, if you pass one, a `name`, or else None."""
        filters = scope(deduplication_id=_lookup_key(deduplication_id), name=name)
        target = path("/v1/queues/{}/jobs", queue, **filters)
        for job in (await self._call("GET", target))["jobs"]:
            with suppress(NotFoundError):
                return await self.get(queue, job["id"])
        return None

    async def cancel_by_deduplication_id(
        self, queue: str, deduplication_id: Key, *, name: str = OMITTED
    ) -> bool:
        """Atomically cancels the unfinished jobs with a deduplication ID. Returns whether there were any.

        Without a `name`, it cancels the jobs of all names that have this ID.
        """
        body = scope(action="cancel", deduplication_id=_lookup_key(deduplication_id), name=name)
        return bool((await self._call("POST", path("/v1/queues/{}/job-actions", queue), body))["changed"])

    def list(
        self,
        queue: str,
        *,
        name: str = OMITTED,
        state: JobState = OMITTED,
        id: str = OMITTED,
        search: str = OMITTED,
        error_type: str = OMITTED,
        error_fingerprint: str = OMITTED,
        since: datetime = OMITTED,
        until: datetime = OMITTED,
    ) -> AsyncIterator[ListedJob]:
        """Iterates over the jobs that match all filters, newest first.

        `search` is text in the payload, group, trace ID, last error or result. `since` and `until` bound
        the time of enqueueing.
        """
        filters = scope(name=name, state=state, id=id, search=search, error_type=error_type)
        filters |= settings_body(scope(since=since, until=until, error_fingerprint=error_fingerprint))
        return self._transport.paginate(ListedJob, "jobs", "/v1/queues/{}/jobs", queue, **filters)

    async def errors(self, queue: str, *, name: str = OMITTED) -> JobErrors:
        """Returns a queue's failed jobs, or those with one `name`, grouped by the class of their error."""
        return decode(
            JobErrors, await self._call("GET", path("/v1/queues/{}/job-errors", queue, **scope(name=name)))
        )

    async def retry_many(
        self, queue: str, *, all: bool = False, dry_run: bool = False, **filters: Unpack[JobFilter]
    ) -> BulkResult:
        """Queues the selected failed jobs again. With `state="cancelled"`, it selects those instead.

        Pass filters of `list`, or `all=True`. With `dry_run`, the jobs are only counted.
        """
        return await self._change_many("retry", queue, filters, all, dry_run)

    async def cancel_many(
        self, queue: str, *, all: bool = False, dry_run: bool = False, **filters: Unpack[JobFilter]
    ) -> BulkResult:
        """Cancels the selected unfinished jobs.

        Pass filters of `list`, or `all=True`. With `dry_run`, the jobs are only counted.
        """
        return await self._change_many("cancel", queue, filters, all, dry_run)

    async def promote_many(
        self, queue: str, *, all: bool = False, dry_run: bool = False, **filters: Unpack[JobFilter]
    ) -> BulkResult:
        """Makes the selected delayed jobs available now.

        Pass filters of `list`, or `all=True`. With `dry_run`, the jobs are only counted.
        """
        return await self._change_many("promote", queue, filters, all, dry_run)

    async def delete_many(
        self, queue: str, *, all: bool = False, dry_run: bool = False, **filters: Unpack[JobFilter]
    ) -> BulkResult:
        """Deletes the selected jobs. Without a `state`, that includes waiting and running jobs.

        Pass filters of `list`, or `all=True`. With `dry_run`, the jobs are only counted.
        """
        return await self._change_many("delete", queue, filters, all, dry_run)

    async def _change_many(
        self, action: str, queue: str, filters: JobFilter, selects_all: bool, dry_run: bool
    ) -> BulkResult:
        """Runs the steps of a bulk action, each of which is atomic."""
        body = checked_body(scope(**filters), JobFilter) | {"action": action, "dry_run": dry_run}
        if not filters and selects_all is not True:
            raise InvalidRequestError(f'{action}_many needs a filter, such as name="mail", or all=True')
        total = BulkResult(0, 0)
        while True:
            step = await self._call("POST", path("/v1/queues/{}/job-actions", queue), body)
            selection = total.selection or step.get("selection")
            total = BulkResult(total.changed + step["changed"], total.skipped + step["skipped"], selection)
            if step["next"] is None:
                return total
            body["cursor"] = step["next"]

    async def cancel(self, queue: str, id: str) -> JobSummary:
        """Cancels an unfinished job. If it is running, its worker cancels the handler at the next renewal."""
        return decode(JobSummary, await self._call("POST", path("/v1/queues/{}/jobs/{}/cancel", queue, id)))

    async def retry(self, queue: str, id: str) -> JobSummary:
        """Queues a failed or cancelled job again. Raises `ConflictError` in any other state."""
        return decode(JobSummary, await self._call("POST", path("/v1/queues/{}/jobs/{}/retry", queue, id)))

    async def promote(self, queue: str, id: str) -> JobSummary:
        """Makes a delayed job available now. Raises `ConflictError` in any other state."""
        return decode(JobSummary, await self._call("POST", path("/v1/queues/{}/jobs/{}/promote", queue, id)))

    async def delete(self, queue: str, id: str) -> None:
        """Deletes a job in any state. Its worker loses the lease, and jobs that still wait for it fail."""
        await self._call("DELETE", path("/v1/queues/{}/jobs/{}", queue, id))

    async def wait_for(self, queue: str, id: str, *, timeout: Duration | None = None) -> Job:
        """Polls a job until its `state` is completed, failed or cancelled, and returns it.

        For 10 s after the job's end, that works even if retention has removed it.
        Raises the built-in `TimeoutError` if it is unfinished after `timeout` seconds. Default: no limit.
        """
        deadline = time.monotonic() + seconds(timeout)
        delays = backoff()
        target = path("/v1/queues/{}/jobs/{}", queue, id, include_expired="true")
        while True:
            try:
                job = decode(Job, await self._call("GET", target, None, Policy(required_field="state")))
                if job.state in ("completed", "failed", "cancelled"):
                    return job
                if time.monotonic() >= deadline:
                    raise TimeoutError(f"job {id} was still {job.state} after {seconds(timeout)} s")
            except MillraceError as error:
                if not is_transient(error) or time.monotonic() >= deadline:
                    raise
            await sleep(min(next(delays), deadline - time.monotonic()))

    def worker(
        self, queue: str, handler: AsyncHandler | Mapping[str, AsyncHandler], **options: Unpack[WorkerOptions]
    ) -> AsyncWorker:
        """Creates a worker for a queue's jobs. Start it with `run` or `async with`.

        The handler's return value is the job's result, and an exception fails the attempt. The handler is
        cancelled if its job is cancelled or times out, its lease is lost, or a stop's timeout ends.
        With a mapping of job names to handlers, the worker takes only those jobs. "" selects unnamed jobs.
        """
        return AsyncWorker(self._transport, queue, wrap_handlers(handler, with_async_connections), options)


def _lookup_key(deduplication_id: Key) -> str:
    """Rejects None, which would remove the filter and select every job."""
    return text("deduplication ID", as_text(deduplication_id), NOT_EMPTY)


class AsyncRecords(Service):
    """Writes records to topics. To consume them, or for high throughput, use a Kafka client."""

    async def publish(
        self,
        topic: str,
        value: object,
        *,
        key: Key | bytes | None = None,
        headers: Headers | None = None,
        idempotency_key: Key | None = None,
    ) -> Receipt:
        """Stores a record durably. A string or bytes are stored unchanged, and other values as JSON.

        None is a tombstone. With `idempotency_key`, you can repeat the call for 24 hours.
        """
        policy = keyed(idempotency_key, "record", text("topic", topic, TOPIC))
        record = record_body(value, key, headers)
        response = await self._call("POST", path("/v1/topics/{}/records", topic), record, policy)
        return decode(Receipt, response["records"][0])


class AsyncSchedules(Service):
    """Cron schedules."""

    async def set(self, name: str, **changes: Unpack[ScheduleChanges]) -> Schedule:
        """Creates a schedule, or changes the given settings. A new one needs `pattern` and `target`."""
        target = path("/v1/schedules/{}", name)
        return decode(Schedule, await self._call("PATCH", target, checked_body(changes, ScheduleChanges)))

    async def replace(self, name: str, **settings: Unpack[ScheduleSettings]) -> Schedule:
        """Like `set`, but the settings that you omit return to their defaults."""
        return decode(
            Schedule,
            await self._call("PUT", path("/v1/schedules/{}", name), checked_body(settings, ScheduleSettings)),
        )

    async def get(self, name: str) -> Schedule:
        """Returns a schedule, or raises `NotFoundError`."""
        return decode(Schedule, await self._call("GET", path("/v1/schedules/{}", name)))

    def list(self, *, prefix: str = OMITTED) -> AsyncIterator[Schedule]:
        """Iterates over the schedules."""
        return self._transport.paginate(Schedule, "schedules", "/v1/schedules", **scope(prefix=prefix))

    async def delete(self, name: str) -> None:
        """Deletes a schedule. Raises `NotFoundError`, or `ConflictError` if other schedules depend on it."""
        await self._call("DELETE", path("/v1/schedules/{}", name))

    async def pause(self, name: str) -> Schedule:
        """Pauses a schedule. Runs that are due while it is paused are skipped."""
        return decode(Schedule, await self._call("POST", path("/v1/schedules/{}/pause", name)))

    async def resume(self, name: str) -> Schedule:
        """Resumes a paused schedule."""
        return decode(Schedule, await self._call("POST", path("/v1/schedules/{}/resume", name)))

    async def trigger(self, name: str) -> str:
        """Starts a run now and returns its ID. Raises `ConflictError` if the overlap policy forbids it."""
        return str((await self._call("POST", path("/v1/schedules/{}/trigger", name)))["run_id"])

    def runs(self, name: str = OMITTED, *, state: RunState = OMITTED) -> AsyncIterator[Run]:
        """Iterates over the unfinished and recent runs of one schedule, or of all schedules."""
        return self._transport.paginate(Run, "runs", "/v1/runs", **scope(schedule=name, state=state))


class AsyncWebhooks(Service):
    """Webhooks, which deliver the records of topics over HTTP."""

    async def send(
        self,
        tenant: Key,
        type: str,
        payload: object,
        *,
        id: Key | None = None,
        idempotency_key: Key | None = None,
        topic: str = EVENT_TOPIC,
    ) -> SentEvent:
        """Stores an event once, for delivery to its tenant's endpoints. Returns when the event is durable.

        With `idempotency_key`, you can repeat the call for 24 hours. Each tenant has its own keys.
        Receivers get the event's `id` as `webhook-id`. If you choose it, it is also the default key.
        """
        event = event_body(tenant, type, payload, id, idempotency_key)
        policy = keyed(id if idempotency_key is None else idempotency_key, "event", event["tenant"])
        target = path("/v1/topics/{}/records", text("topic", topic, TOPIC))
        with send_span(topic, [event]):
            response = await self._call("POST", target, event_record(event), policy)
        return decode(SentEvent, {**response["records"][0], "id": event["id"]})

    async def set(self, name: str, **changes: Unpack[WebhookChanges]) -> Webhook:
        """Creates a webhook, or changes the given settings. Only a new webhook has its `secret`: store it."""
        target = path("/v1/webhooks/{}", name)
        return decode(Webhook, await self._call("PATCH", target, checked_body(changes, WebhookChanges)))

    async def replace(self, name: str, **settings: Unpack[WebhookSettings]) -> Webhook:
        """Like `set`, but the settings that you omit return to their defaults."""
        return decode(
            Webhook,
            await self._call("PUT", path("/v1/webhooks/{}", name), checked_body(settings, WebhookSettings)),
        )

    async def get(self, name: str) -> Webhook:
        """Returns a webhook, or raises `NotFoundError`."""
        return decode(Webhook, await self._call("GET", path("/v1/webhooks/{}", name)))

    def list(self, *, prefix: str = OMITTED, tenant: Key = OMITTED) -> AsyncIterator[Webhook]:
        """Iterates over all webhooks, or those of one tenant."""
        return self._transport.paginate(
            Webhook, "webhooks", "/v1/webhooks", **scope(prefix=prefix, tenant=as_text(tenant))
        )

    async def delete(self, name: str) -> None:
        """Deletes a webhook, or raises `NotFoundError`."""
        await self._call("DELETE", path("/v1/webhooks/{}", name))

    async def pause(self, name: str) -> Webhook:
        """Pauses a webhook's deliveries."""
        return decode(Webhook, await self._call("POST", path("/v1/webhooks/{}/pause", name)))

    async def resume(self, name: str) -> Webhook:
        """Resumes a paused or disabled webhook."""
        return decode(Webhook, await self._call("POST", path("/v1/webhooks/{}/resume", name)))

    async def test(self, name: str, *, event_type: str | None = None, body: object = None) -> WebhookTest:
        """Sends one test request to a webhook's receiver. A failed delivery is a result, not an error."""
        request = present(event_type=event_type, body=body)
        policy = Policy("if-unsent", wait=_WEBHOOK_TIMEOUT_SECONDS_MAX)
        return decode(
            WebhookTest, await self._call("POST", path("/v1/webhooks/{}/test", name), request, policy)
        )

    def attempts(
        self, name: str, *, state: str = OMITTED, message: str = OMITTED
    ) -> AsyncIterator[WebhookAttempt]:
        """Iterates over a webhook's delivery log. `state` is a filter, such as "failed"."""
        return self._transport.paginate(
            WebhookAttempt,
            "attempts",
            "/v1/webhooks/{}/attempts",
            name,
            **scope(state=state, message=message),
        )

    async def replay(self, name: str, **selection: Unpack[ReplaySelection]) -> int:
        """Delivers past records to a webhook again, and returns the number of offsets selected."""
        body = checked_body(scope(**selection), ReplaySelection)
        return int((await self._call("POST", path("/v1/webhooks/{}/replay", name), body))["offsets"])

    def tenant_attempts(
        self, tenant: Key, *, state: str = OMITTED, message: str = OMITTED
    ) -> AsyncIterator[WebhookAttempt]:
        """Iterates over the delivery logs of a tenant's webhooks, newest first. `message` is an event ID."""
        return self._transport.paginate(
            WebhookAttempt,
            "attempts",
            "/v1/tenants/{}/attempts",
            as_text(tenant),
            **scope(state=state, message=message),
        )

    async def create_portal_link(self, tenant: Key, **settings: Unpack[PortalLinkSettings]) -> PortalLink:
        """Creates a short-lived link to a tenant's portal."""
        target = path("/v1/tenants/{}/portal-links", as_text(tenant))
        return decode(
            PortalLink,
            await self._call("POST", target, checked_body(settings, PortalLinkSettings), Policy("freely")),
        )

    async def revoke_portal_links(self, tenant: Key, id: str = OMITTED) -> None:
        """Revokes the portal link with this ID, or without an ID all links of the tenant."""
        links = path("/v1/tenants/{}/portal-links", as_text(tenant))
        await self._call("DELETE", links if id is OMITTED else links + path("/{}", id))
