"""The bodies of jobs, increments, events and records.

They are validated here, because a broker sees an outbox row only after its transaction has committed.
"""

import base64
import hashlib
import re
import secrets
from collections.abc import Mapping
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

from ._codec import (
    BODY_BYTES_MAX,
    JOB_VALUE_BYTES_MAX,
    FromSeconds,
    JsonObject,
    as_text,
    encode,
    milliseconds,
    present,
    settings_body,
)
from ._options import check_names
from ._request import Policy
from .errors import InvalidRequestError
from .models import EnqueuedJob, NewJob
from .settings import Key, Retry

EVENT_TOPIC = "webhook-events"

# A rule is a pattern and its description.
_CHARACTERS = "letters, digits, '.', '_' and '-'"
NAME = r"[\w-][\w.-]{0,199}", f"up to 200 {_CHARACTERS}, and do not start with '.'"
TOPIC = r"(?!\.\.?\Z)[\w.-]{1,249}", f"up to 249 {_CHARACTERS}"
NOT_EMPTY = r".+", "a non-empty string"
_SHORT = r"[^\ud800-\udfff]{1,200}", "1 to 200 characters"
_JOB_NAME = r"[^\x00-\x1f\x7f-\x9f\ud800-\udfff]{1,200}", "1 to 200 printable characters"
_COUNTER = rf"(?!\.\.?\Z|.*\ufffd){_JOB_NAME[0]}", _JOB_NAME[1]
_EVENT_PAYLOAD_BYTES_MAX = 256 * 1024
_EVENT_ID = r"[!-\-/-~]{1,255}", "1 to 255 printable ASCII characters, without spaces and dots"

_DELAY_MS = 0, 366 * 86_400_000
_RANGES = {
    "delay_ms": _DELAY_MS,
    "delay_max_ms": _DELAY_MS,
    "timeout_ms": (1, 30 * 86_400_000),
    "priority": (-255, 255),
    "attempts": (1, 100),
    "stalls": (0, 100),
}

_BYTES = bytes | bytearray | memoryview
Headers = Mapping[str, str | bytes | None]


class JsonText(str):
    """A record's value that the SDK has serialized. `FakeBroker` converts it back."""


def require(condition: object, role: str, value: object, advice: str) -> None:
    if not condition:
        raise InvalidRequestError(f"the {role} {value!r:.80} is invalid: use {advice}")


def text(role: str, value: object, rule: tuple[str, str]) -> str:
    is_valid = isinstance(value, str) and re.fullmatch(rule[0], value, re.ASCII | re.DOTALL)
    require(is_valid, role, value, rule[1])
    return str(as_text(value))


def integer(role: str, value: Any, low: int, high: int) -> int:
    is_number = isinstance(value, int | float | Decimal) and not isinstance(value, bool)
    require(
        is_number and low <= value <= high and value % 1 == 0, role, value, f"an integer from {low} to {high}"
    )
    return int(value)


def _digest(key: Key, *scope: str) -> str:
    lines = [*scope, text("idempotency key", as_text(key), NOT_EMPTY)]
    return hashlib.sha256("\n".join(lines).encode(errors="surrogatepass")).hexdigest()


def keyed(key: Key | None, kind: str, *scope: str) -> Policy:
    """Returns the policy that sends a caller's idempotency key, if any, as all SDKs compute its header."""
    return Policy(headers=() if key is None else (("idempotency-key", f"{kind}:{_digest(key, *scope)}"),))


def job_body(job: NewJob, index: int = 0) -> JsonObject:
    """`index` is the job's position in its batch."""
    if not isinstance(job, NewJob):
        raise InvalidRequestError(f"each job must be a NewJob(payload); got {type(job).__name__}")
    encode(job.payload, "payload", JOB_VALUE_BYTES_MAX)
    require(not isinstance(job.depends_on, str), "depends_on", job.depends_on, "a list of jobs or job IDs")
    ids = [each.id if isinstance(each, EnqueuedJob) else each for each in job.depends_on or ()]
    integer("number of dependencies", len(ids), 0, 1000)
    for id in ids:
        if text("dependency", id, _SHORT).startswith("#"):
            is_earlier = id[1:].isdecimal() and int(id[1:]) < index
            require(is_earlier, "dependency", id, "a job ID, or in a batch the index of an earlier job")
    delay_ms = 0 if isinstance(job.delay, datetime) else max(milliseconds(job.delay), 0)
    run_at = job.delay if isinstance(job.delay, datetime) else job.run_at
    body = {"payload": job.payload, "delay_ms": delay_ms, "priority": job.priority}
    body |= present(
        deduplication_id=as_text(job.deduplication_id),
        timeout_ms=None if job.timeout is None else milliseconds(job.timeout),
        name=job.name,
        run_at=None if run_at is None else _run_at(run_at, "run_at" if job.run_at else "delay"),
        retry=settings_body(job.retry),
        debounce=bool(job.debounce) or None,
        group=as_text(job.group),
        depends_on=ids or None,
    )
    retry = body.get("retry", {})
    require(isinstance(retry, dict), "retry", retry, 'a dict such as {"attempts": 5}')
    check_names(retry, Retry)
    if job.at_most_once:
        retry = body["retry"] = retry | {"attempts": 1, "stalls": 0}
    for name, value in (*body.items(), *retry.items()):
        if isinstance(value, FromSeconds):
            low, high = (bound / 1000 for bound in _RANGES[name])
            advice = f"{low:.15g} to {high:.15g} seconds"
            require(low <= value / 1000 <= high, name.removesuffix("_ms"), value / 1000, advice)
        elif name in _RANGES:
            integer(name, value, *_RANGES[name])
        elif name in ("name", "group", "deduplication_id"):
            text(name, value, _JOB_NAME if name == "name" else _SHORT)
        elif name == "jitter":
            require(type(value) in (int, float) and 0 <= value <= 1, name, value, "a number from 0 to 1")
    if job.run_at and (delay_ms or isinstance(job.delay, datetime)):
        raise InvalidRequestError("a job cannot have both run_at and delay")
    if job.debounce and (ids or job.deduplication_id is None):
        raise InvalidRequestError("a job with debounce needs a deduplication_id and cannot have depends_on")
    # The other SDKs omit defaults, and an idempotency key needs the same request from each.
    return {name: value for name, value in body.items() if name == "payload" or value != 0}


def _run_at(time: datetime, option: str) -> str:
    """Returns the text that JavaScript has for the same time."""
    is_aware = isinstance(time, datetime) and time.utcoffset() is not None
    require(is_aware, option, time, "a datetime with a time zone")
    latest = datetime.now(timezone.utc) + timedelta(milliseconds=_DELAY_MS[1])
    require(time <= latest, option, time, "a time at most 366 days from now")
    time = max(time, datetime.fromtimestamp(0, timezone.utc))
    return time.astimezone(timezone.utc).isoformat(timespec="milliseconds").replace("+00:00", "Z")


def increment_body(name: Key, by: int) -> JsonObject:
    by = integer("amount", by, -(2**63), 2**63 - 1)
    # The broker requires a string for numbers that a double might round.
    return {"name": text("counter name", as_text(name), _COUNTER), "by": by if abs(by) < 10**15 else str(by)}


def event_body(tenant: Key, type: str, payload: object, id: Key | None, key: Key | None = None) -> JsonObject:
    """Returns an event as the outbox stores it. A repeated idempotency key gives the same default ID."""
    tenant = text("tenant", as_text(tenant), NAME)
    if id is None:
        id = "msg_" + (secrets.token_hex(16) if key is None else _digest(key, tenant)[:32])
    encode(payload, "payload", _EVENT_PAYLOAD_BYTES_MAX)
    type, id = text("event type", type, NOT_EMPTY), text("event ID", as_text(id), _EVENT_ID)
    return {"tenant": tenant, "type": type, "id": id, "payload": payload}


def event_record(event: JsonObject) -> JsonObject:
    names = {"type": "event-type", "id": "webhook-id"}
    headers = {names.get(name, name): value for name, value in event.items() if name != "payload"}
    return record_body(_json_text(event["payload"]), event["tenant"], headers)


def record_body(value: object, key: Key | bytes | None, headers: Headers | None) -> JsonObject:
    require(isinstance(headers, Mapping | None), "headers", headers, "a dict")
    is_raw = isinstance(value, str | _BYTES | None)
    fields = [
        {
            "key": _content("header name", text("header name", name, NOT_EMPTY)),
            "value": _content("header", as_text(each)),
        }
        for name, each in (headers or {}).items()
    ]
    body = {"value": _content("value", value) if is_raw else _json_text(value)}
    return body | present(key=_content("key", as_text(key)), headers=fields or None)


def _json_text(value: object) -> JsonText:
    return JsonText(encode(value, "value", BODY_BYTES_MAX).decode())


def _content(role: str, value: object) -> object:
    require(isinstance(value, str | _BYTES | None), role, value, "a string, an integer or bytes")
    if isinstance(value, str) and re.search(r"[\ud800-\udfff]", value):
        raise InvalidRequestError(f"the {role} has an unpaired surrogate: use valid Unicode, or bytes")
    return {"base64": base64.b64encode(value).decode()} if isinstance(value, _BYTES) else value
