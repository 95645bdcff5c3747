"""The state behind `testing.FakeBroker`, and its responses to a client's requests."""

import base64
import threading
import time
from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timezone
from typing import Any
from urllib.parse import parse_qsl, unquote

from ._codec import JsonObject, encode, parse
from ._django import on_commit
from ._request import Policy, error_for
from ._writes import TOPIC, JsonText, event_record, increment_body, integer, require, text
from .models import GuardedResult, JobState

_LIMIT_NAME = r"(?!__proto)[\w-][\w.-]{0,99}", "up to 100 letters, digits, '.', '_' and '-'"
_LIMIT_KEY = r".{0,256}", "up to 256 characters"


@dataclass
class RecordedJob(GuardedResult):
    id: str
    queue: str
    payload: Any
    name: str | None = None
    delay_ms: int = 0
    run_at: str | None = None
    priority: int = 0
    deduplication_id: str | None = None
    debounce: bool = False
    group: str | None = None
    timeout_ms: int | None = None
    retry: JsonObject | None = None
    depends_on: list[str] = field(default_factory=list)
    state: JobState = "waiting"
    attempt: int = 0
    enqueued_at: datetime = field(default_factory=lambda: datetime.now(timezone.utc), compare=False)
    result: Any = field(default=None, repr=False, compare=False)
    error: str | None = None
    error_type: str | None = None


@dataclass
class RecordedEvent:
    tenant: str
    type: str
    payload: Any
    id: str
    topic: str


@dataclass
class RecordedRecord:
    topic: str
    value: Any
    key: str | bytes | None
    headers: JsonObject


@dataclass
class RecordedIncrement:
    namespace: str
    name: str
    by: int


def _decoded(content: Any) -> Any:
    if isinstance(content, JsonText):
        return parse(content.encode())
    return base64.b64decode(content["base64"]) if isinstance(content, dict) else content


def _snapshot(body: Any) -> Any:
    """Copies a body without its trace context, which differs when a call is repeated."""
    if not isinstance(body, dict):
        return body
    copy = parse(encode(body, "request"))
    if "value" in body:
        headers = {each["key"]: _decoded(each["value"]) for each in body.get("headers", ())}
        copy = {"value": _decoded(body["value"]), "key": _decoded(body.get("key")), "headers": headers}
    for fields in (copy, copy.get("headers", {}), *copy.get("jobs", ())):
        for name in ("traceparent", "tracestate"):
            fields.pop(name, None)
    return copy


def _merged(stored: JsonObject, changes: JsonObject, unset: Sequence[str], parent: str = "") -> JsonObject:
    """Merges like a broker, except that it keeps the settings that a change contradicts."""
    kept = {name: value for name, value in stored.items() if parent + name not in unset}
    groups = kept.keys() & {"retry", "rate_limit", "group_rate_limit", "misfire", "target"}
    merged = {name: _merged(kept[name], changes.get(name, {}), unset, f"{parent}{name}.") for name in groups}
    return kept | changes | merged


class FakeState:
    def __init__(self) -> None:
        self.jobs: list[RecordedJob] = []
        self.events: list[RecordedEvent] = []
        self.records: list[RecordedRecord] = []
        self.increments: list[RecordedIncrement] = []
        self._jobs: dict[tuple[str, str], RecordedJob] = {}
        self._counters: dict[tuple[str, str], int] = defaultdict(int)
        self._denied: dict[tuple[str, str | None], int] = {}
        """The `retry_after_ms` by limit and key."""
        self._definitions: dict[tuple[str, str], JsonObject] = {}
        self._receipts: dict[str, tuple[object, JsonObject]] = {}
        self._lock = threading.Lock()

    def _insert(self, connection: Any, kind: str, target: str, body: JsonObject) -> None:
        """Applies an outbox row. Only Django has a hook for the commit."""
        routes = {"job": ["queues", target, "jobs"], "counter": ["counters", target]}
        body = _snapshot(event_record(body) if kind == "webhook" else body)

        def apply() -> None:
            with self._lock:
                self._apply(["POST", *routes.get(kind, ["topics", target, "records"])], body)

        if getattr(connection, "in_atomic_block", None) is True:
            on_commit(apply, connection.alias)
        else:
            apply()

    def _respond(self, method: str, target: str, body: object, policy: Policy) -> JsonObject:
        path, _, query = target.partition("?")
        parameters = dict(parse_qsl(query, keep_blank_values=True))
        text("domain", parameters.get("domain", "default"), _LIMIT_NAME)
        body = parameters if body is None else _snapshot(body)
        key = dict(policy.headers).get("idempotency-key", "")
        with self._lock:
            first, response = self._receipts.get(key, (body, None))
            if first != body:
                detail = "this idempotency key was used for a different request"
                raise error_for(422, {"type": "idempotency-key-reused", "detail": detail})
            response = response or self._apply([method, *map(unquote, path.split("/")[2:])], body)
            if key:
                self._receipts[key] = body, response
        if policy.required_field == "state" and response["state"] == "waiting":
            raise AssertionError(f"job {response['id']} would never finish: call run_jobs() first")
        return response

    def _apply(self, route: list[str], body: Any) -> JsonObject:
        match route:
            case ["POST", "queues", queue, "jobs"]:
                return self._enqueue(queue, [body])[0]
            case ["POST", "queues", queue, "job-batches"]:
                return {"jobs": self._enqueue(queue, body["jobs"])}
            case ["GET", "queues", queue, "jobs", id]:
                if (queue, id) not in self._jobs:
                    raise error_for(404, {"type": "job-not-found", "detail": f"job {id} does not exist"})
                return {**vars(self._jobs[queue, id]), "attempts": []}
            case ["GET", "queues", queue, "jobs"] if body.keys() - {"name"} == {"deduplication_id"}:
                job = self._find(queue, body["deduplication_id"], body.get("name"))
                return {"jobs": [vars(job)] if job else []}
            case ["POST", "topics", topic, "records"]:
                return {"records": [self._publish(RecordedRecord(topic, **body))]}
            case ["POST", "counters", _] if isinstance(body, list):
                return {"results": [self._apply(route, each) for each in body]}
            case ["POST", "counters", namespace]:
                self.increments.append(RecordedIncrement(namespace, body["name"], int(body["by"])))
                self._counters[namespace, body["name"]] += int(body["by"])
                return {"value": self._counters[namespace, body["name"]]}
            case ["GET", "counters", namespace, name]:
                counter = text("namespace", namespace, TOPIC), increment_body(name, 0)["name"]
                return {"value": self._counters[counter]}
            case ["POST", "limit-checks"]:
                return {"results": [self._check(each) for each in body]}
            case ["PUT" | "PATCH" as method, "queues" | "limits" | "schedules" as kind, name]:
                stored = self._definitions.get((kind, name), {}) if method == "PATCH" else {}
                self._definitions[kind, name] = _merged(stored, body, body.pop("unset", ()))
                return {**self._definitions[kind, name], "name": name, "id": name}
        raise NotImplementedError(
            f"FakeBroker does not support {route[0]} /v1/{'/'.join(route[1:])}: mock the call"
        )

    def _find(self, queue: str, key: str | None, name: str | None) -> RecordedJob | None:
        jobs = (job for job in reversed(self._jobs.values()) if name in (None, job.name or "")) if key else ()
        return next((job for job in jobs if (job.queue, job.deduplication_id) == (queue, key)), None)

    def _enqueue(self, queue: str, bodies: list[JsonObject]) -> list[JsonObject]:
        integer("number of jobs", len(bodies), 1, 1000)
        for id in (id for body in bodies for id in body.get("depends_on", ())):
            require(id[0] == "#" or (queue, id) in self._jobs, "dependency", id, "a job of the same queue")
        results: list[JsonObject] = []
        for body in bodies:
            job = RecordedJob(f"job-{len(self._jobs) + 1}", queue, **body)
            job.depends_on = [results[int(id[1:])]["id"] if id[0] == "#" else id for id in job.depends_on]
            known = self._find(queue, job.deduplication_id, job.name or "")
            holding_states = ["waiting"] if job.debounce else ["waiting", "running"]
            if known is None or known.state not in holding_states:
                known = self._jobs[queue, job.id] = job
                self.jobs.append(job)
            elif job.debounce:
                vars(known).update(vars(job), id=known.id)
            results.append({"id": known.id, "duplicate": known is not job})
        return results

    def _publish(self, record: RecordedRecord) -> JsonObject:
        offset = len(self.events) + len(self.records)
        match record.headers:
            case {"tenant": tenant, "event-type": type, "webhook-id": id}:
                self.events.append(RecordedEvent(tenant, type, record.value, id, record.topic))
            case _:
                self.records.append(record)
        return {"partition": 0, "offset": offset, "timestamp": int(time.time() * 1000)}

    def _check(self, check: JsonObject) -> JsonObject:
        integer("cost", check.get("cost", 1), 0, 10**9)
        text("priority", check.get("priority", "default"), _LIMIT_NAME)
        values = check["descriptor"].values() if "descriptor" in check else [check.get("key", "")]
        keys = [None, *(text("key", each, _LIMIT_KEY) for each in values)]
        name = None if "descriptor" in check else text("limit name", check.get("name"), _LIMIT_NAME)
        result = {
            "allowed": True,
            "name": name,
            "limit": 1,
            "remaining": 1,
            "reset_ms": 0,
            "retry_after_ms": 0,
        }
        for (limit, key), wait_ms in self._denied.items():
            if name in (limit, None) and key in keys:
                result.update(
                    allowed=False, name=limit, remaining=0, reset_ms=wait_ms, retry_after_ms=wait_ms
                )
                return {
                    **result,
                    "rejected_by": [limit],
                    "headers": {"Retry-After": str(-(-wait_ms // 1000))},
                }
        return result
