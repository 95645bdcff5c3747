"""The requests of the transport that need no lease: publishing, revoking, counting and reading topics."""

import hashlib
import logging
import math
import re
import threading
import uuid
from collections import defaultdict, deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from typing import Any

from celery import _state
from kombu.utils import json as kombu_json

from .._bridge import block_on, process_key
from .._codec import JsonObject
from .._options import ClientOptions
from .._request import Policy, path
from .._services import AsyncQueues
from .._transport import Transport
from ..errors import (
    ConflictError,
    MillraceError,
    NotFoundError,
    PermissionDeniedError,
    QueueNotFoundError,
    UnavailableError,
)
from ._messages import has_eta, message_of

logger = logging.getLogger("millrace.celery")

TOPICS = {"fanout": "celery.control", "direct": "celery.replies", "topic": "celery.events"}
"""The topic that carries the transient messages of each type of exchange."""
_TOPIC_CONFIGS = {"retention.ms": "600000", "segment.ms": "600000"}
_PENDING_EVENTS_MAX = 10_000
_BATCH_EVENTS_MAX = 1000
_BATCH_BYTES = 128 * 1024
_LOOKUP_KEY_COUNT = 3
_NOT_STARTED = ("waiting", "delayed", "blocked")
_NO_ETA = '"eta":null'

Requests = dict[object, tuple[str, int] | JsonObject]
"""The requests of one publish: the response, or else the slot and sequence number of the idempotency key."""


class Broker:
    """One cluster, as one user. All connections of a process that have the same settings share it."""

    def __init__(self, urls: str, options: ClientOptions, prefix: str) -> None:
        self.urls, self.options, self.prefix = urls, options, prefix
        self.offsets: dict[tuple[str, str], str] = {}
        """The next offset of each transient queue, by topic and queue. It outlives a connection."""
        self._transport = Transport(urls, options)
        self._topics: set[str] = set()
        self._slots: dict[object, list[tuple[str, int]]] = defaultdict(list)
        self._events: dict[object, tuple[deque[JsonObject], threading.Lock]] = defaultdict(
            lambda: (deque(maxlen=_PENDING_EVENTS_MAX), threading.Lock())
        )

    def call(self, method: str, target: str, body: object = None, **policy: Any) -> JsonObject:
        """A task waits out an outage of its own broker, so that it loses no retry or step of its chain."""
        task = _state.get_current_worker_task()
        if task and not task.request.is_eager and self.serves(task.app):
            policy["retry_timeout"] = math.inf
        return block_on(
            self._transport.call(method, target, body, Policy(retries_proxy_errors=True, **policy))
        )

    def serves(self, app: Any) -> bool:
        """Returns whether a Celery application publishes to this cluster."""
        return self.urls.split(",")[0] in re.split(r"[\s,;'\[\]()]", str(app.conf.broker_write_url))

    def job_queue(self, queue: str) -> str:
        """Returns the name of a Celery queue in Millrace. A hash keeps the names apart that are changed."""
        name = self.prefix + queue
        valid = re.sub(r"[^A-Za-z0-9._-]", "-", name).lstrip("._-")[:200]
        digest = "" if valid == name else hashlib.sha256(name.encode(errors="surrogatepass")).hexdigest()[:8]
        return f"{valid[:191]}.{digest}".lstrip(".") if digest else name

    def enqueue(self, queue: str, jobs: list[JsonObject], requests: Requests | str) -> None:
        """Stores jobs in one request. A job with an ETA gets a free one of its task's `_lookup_keys`, if any.

        If `requests` is a string, it identifies the publish of one job for 24 hours, in any process.
        """
        turn = 0
        while jobs:
            results = self._add(queue, [_with_lookup_key(job, turn) for job in jobs], requests, turn)
            jobs = [job for job, result in zip(jobs, results, strict=True) if result["duplicate"]]
            turn += 1

    def _add(self, queue: str, jobs: list[JsonObject], requests: Requests | str, turn: int) -> list[Any]:
        route, body = ("job-batches", {"jobs": jobs}) if len(jobs) > 1 else ("jobs", jobs[0])
        target = path("/v1/queues/{}/{}", queue, route)
        try:
            response = self._add_once(target, body, requests, turn)
        except QueueNotFoundError:
            block_on(AsyncQueues(self._transport)._create_if_missing(queue))
            response = self._add_once(target, body, requests, turn)
        return response["jobs"] if len(jobs) > 1 else [response]

    def _add_once(self, target: str, body: JsonObject, requests: Requests | str, turn: int) -> JsonObject:
        """After an outage, the slot stays in `requests`, so that no other request supersedes its key."""
        if isinstance(requests, str):
            headers = (("idempotency-key", f"{requests}:{body.get('deduplication_id')}"),)
            return self.call("POST", target, body, headers=headers)
        name, slots = (target, turn), self._slots[process_key()]
        if name not in requests:
            try:
                requests[name] = slots.pop()
            except IndexError:
                requests[name] = str(uuid.uuid4()), 1
        if isinstance(request := requests[name], dict):
            return request
        slot, sequence = request
        headers = (("idempotency-key", f"millrace-slot:{slot}:{sequence}"),)
        try:
            response = requests[name] = self.call("POST", target, body, headers=headers)
        except MillraceError as error:
            if not isinstance(error, UnavailableError):
                del requests[name]
                slots.append((slot, sequence + 1))
            raise
        slots.append((slot, sequence + 1))
        return response

    def status(self, queue: str) -> tuple[int, int] | None:
        """Returns the number of waiting jobs and of workers, or None if the queue does not exist."""
        try:
            response = self.call("GET", path("/v1/queues/{}", queue))
        except QueueNotFoundError:
            return None
        return response["counts"]["waiting"], response["status"]["workers"]

    def llen(self, queue: str) -> int:
        """Redis's `LLEN` for a Celery queue; see `Channel.client`."""
        return (self.status(self.job_queue(queue)) or (0, 0))[0]

    def lrange(self, queue: str, start: int, end: int) -> list[bytes]:
        """Redis's `LRANGE`. It includes prefetched tasks, as a worker takes some before `worker_ready`."""
        found = {}
        with suppress(QueueNotFoundError):
            for state in ("waiting", "running"):
                for job in self._jobs(self.job_queue(queue), state=state):
                    if state == "waiting" or job.get("prefetched"):
                        with suppress(ValueError):  # The job is not a Celery task.
                            found[job["id"]] = kombu_json.dumps(message_of(job, queue)).encode()
        return [*found.values()][start : end + 1 or None]

    def purge(self, queue: str) -> int:
        """Deletes the waiting tasks, and returns their number.

        It spares those with an ETA, even if they are due, because on Redis a worker holds them.
        """
        deleted = 0
        with suppress(QueueNotFoundError):
            # A search also finds its text inside strings, such as the arguments of a task that has an ETA.
            due = self._jobs(queue, state="waiting", search='"eta":"')
            if not any(has_eta(job["payload"]) and _NO_ETA in str(job["payload"]).lower() for job in due):
                deleted += self._delete_waiting(queue, search=_NO_ETA)
            # Jobs from schedules and messages of protocol 1 have no such header.
            for job in self._jobs(queue, state="waiting"):
                if not has_eta(job["payload"]):
                    deleted += self._delete_waiting(queue, id=job["id"])
        return deleted

    def _delete_waiting(self, queue: str, **filters: str) -> int:
        request: JsonObject = {"action": "delete", "state": "waiting", "cursor": "", **filters}
        deleted = 0
        while request["cursor"] is not None:
            response = self.call("POST", path("/v1/queues/{}/job-actions", queue), request)
            deleted, request["cursor"] = deleted + response["changed"], response["next"]
        return deleted

    def cancel_scheduled(self, task_ids: list[str]) -> Iterator[JsonObject]:
        """Cancels the jobs of tasks with an ETA that no worker holds, and yields their payloads."""
        for queue in self._queues_with_backlog():
            try:
                for key in chain.from_iterable(map(_lookup_keys, task_ids)):
                    yield from self._cancel(queue, key)
            except PermissionDeniedError as error:
                # The queue may belong to another application.
                logger.warning("revoke skipped the jobs in queue %s: %s", queue, error)

    def _cancel(self, queue: str, key: str) -> Iterator[JsonObject]:
        for job in self._jobs(queue, deduplication_id=key):
            if job["state"] in _NOT_STARTED:
                with suppress(ConflictError):
                    self.call("POST", path("/v1/queues/{}/jobs/{}/cancel", queue, job["id"]))
                    yield kombu_json.loads(kombu_json.dumps(job["payload"]))

    def _queues_with_backlog(self) -> Iterator[str]:
        for queue in self._list("queues", "/v1/queues"):
            if queue["name"].startswith(self.prefix) and any(map(queue["counts"].get, _NOT_STARTED)):
                yield queue["name"]

    def _jobs(self, queue: str, **query: str) -> Iterator[JsonObject]:
        """Yields jobs with their payloads, also the large ones that a list leaves out."""
        for job in self._list("jobs", "/v1/queues/{}/jobs", queue, **query):
            route = path("/v1/queues/{}/jobs/{}", queue, job["id"])
            with suppress(NotFoundError):  # The job was deleted meanwhile.
                yield self.call("GET", route) if job.get("payload_omitted") else job

    def _list(self, field: str, route: str, *names: str, **query: str) -> Iterator[JsonObject]:
        cursor = None
        while True:
            page = self.call("GET", path(route, *names, **query, cursor=cursor))
            yield from page[field]
            if (cursor := page["next"]) is None:
                return

    def append(self, topic: str, message: JsonObject) -> None:
        """Events are sent in the background, so that a worker never waits for a disk write or a failover."""
        record = {"partition": 0, "value": kombu_json.dumps(message)}
        if topic != TOPICS["topic"]:
            self._call_topic("POST", topic, "records", record)
            return
        events, sending = self._events[process_key()]
        events.append(record)
        if sending.acquire(blocking=False):
            # Not a daemon, so that a process sends its last events before it exits.
            threading.Thread(
                target=self._send_events, args=[events, sending], name="millrace", daemon=False
            ).start()

    def _send_events(self, events: deque[JsonObject], sending: threading.Lock) -> None:
        """Sends batches until none is left. Releases `sending`, which the caller has acquired."""
        while True:
            batch: list[JsonObject] = []
            size = 0
            while events and len(batch) < _BATCH_EVENTS_MAX and size < _BATCH_BYTES:
                batch.append(events.popleft())
                size += len(batch[-1]["value"])
            try:
                if batch:
                    self._call_topic("POST", TOPICS["topic"], "records", batch, repeat="freely")
            except MillraceError as error:
                logger.warning("dropped %d events: %s", len(batch) + len(events), error)
                events.clear()
            finally:
                sending.release()
            if not events or not sending.acquire(blocking=False):
                return

    def start_offset(self, topic: str, queue: str) -> str:
        """Returns the next offset of a transient queue. A new queue starts at the end of its topic."""
        if (topic, queue) not in self.offsets:
            self.offsets[topic, queue] = self.read(topic, "latest")[1]
        return self.offsets[topic, queue]

    def read(self, topic: str, offset: str, wait: float = 0) -> tuple[list[tuple[str, Any]], str]:
        """Returns messages, each with the offset that follows it, and the offset of the next read."""
        route = path("partitions/0/records", offset=offset, wait=wait)
        try:
            page = self._call_topic("GET", topic, route, None, lane="leases", wait=wait)
        except MillraceError as error:
            # Retention has passed the offset, or the topic was created again.
            if error.type != "offset-out-of-range":
                raise
            return [], "earliest"
        messages = []
        for record in page["records"]:
            # Any Kafka client can write to the topic.
            with suppress(TypeError, ValueError):
                messages.append((str(record["offset"] + 1), kombu_json.loads(record["value"])))
        return messages, page["next"]

    def _call_topic(self, method: str, topic: str, route: str, body: object, **policy: Any) -> JsonObject:
        """Creates the topic first, because the broker would create it with the default retention."""
        name = self.prefix + topic
        target = path("/v1/topics/{}/", name) + route
        if name in self._topics:
            with suppress(NotFoundError):
                return self.call(method, target, body, **policy)
        # An operator may have created the topic for a user that cannot.
        with suppress(ConflictError, PermissionDeniedError):
            settings = {"name": name, "partition_count": 1, "configs": _TOPIC_CONFIGS}
            self.call("POST", "/v1/topics", settings, repeat="freely")
        self._topics.add(name)
        return self.call(method, target, body, **policy)


def _with_lookup_key(job: JsonObject, turn: int) -> JsonObject:
    if "run_at" not in job or turn == _LOOKUP_KEY_COUNT:
        return job
    headers = job["payload"]["headers"]
    return {**job, "deduplication_id": _lookup_keys(headers["id"], headers.get("retries") or 0)[turn]}


def _lookup_keys(task_id: str, first: int = 0) -> list[str]:
    """Returns the deduplication IDs by which `revoke` finds the jobs of a task.

    Celery runs every message, also if another has the same task ID. A retry, for example, is published while
    the previous job is running. Each such job needs its own ID, so a retry starts with the next one.
    """
    digest = hashlib.sha256(str(task_id).encode(errors="surrogatepass")).hexdigest()[:32]
    return [f"celery:{digest}:{(first + step) % _LOOKUP_KEY_COUNT}" for step in range(_LOOKUP_KEY_COUNT)]
