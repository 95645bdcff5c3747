"""Conversions between Kombu's messages and jobs."""

import json
import sys
import time
import uuid
from datetime import datetime, timezone
from typing import Any

from celery.utils.time import maybe_iso8601, maybe_make_aware
from kombu.utils import json as kombu_json

from .._codec import JsonObject, encode, present
from .._writes import integer

# The most that the broker allows. A task that only waited in a killed worker must not fail for that.
_RETRY = {"stalls": 100}
# A task that arrives earlier than this before its ETA was promoted by an operator, and runs at once.
_CLOCK_SKEW_SECONDS_MAX = 5


def job_of(message: JsonObject, priority: int) -> JsonObject:
    """Returns the job that carries a message."""
    headers, text = message["headers"], kombu_json.dumps(message, ensure_ascii=False, separators=(",", ":"))
    # Kombu's encoder marks values such as datetimes, which only its own decoder must restore.
    job = present(name=headers.get("task"), payload=json.loads(text), priority=priority, retry=_RETRY)
    if "task" in headers and headers.get("eta"):
        job["run_at"] = datetime.fromtimestamp(max(_eta_of(headers), 0), timezone.utc).isoformat()
    return job


def priority_of(message: JsonObject, is_reversed: bool) -> int:
    """Returns a job's priority for one of AMQP. Kombu's own conversion clamps it to Redis's range, 0 to 9."""
    given = message["properties"].get("priority") or 0
    priority = integer("priority", int(given) if str(given).isdecimal() else given, 0, 255)
    # Stored jobs and schedules have 9 for the highest reversed priority.
    return 9 - priority if is_reversed else priority


def has_eta(payload: Any) -> bool:
    """Returns whether a job's payload is a task with an ETA or a countdown. Protocol 1 has it in the body."""
    try:
        message = payload["headers"] if "task" in payload["headers"] else json.loads(payload["body"])
        return bool(message["eta"])
    except (LookupError, TypeError, ValueError):
        return False


def _eta_of(headers: JsonObject) -> float:
    """Reads an ETA as a worker does, for which a time without a zone is in UTC."""
    return float(maybe_make_aware(maybe_iso8601(headers["eta"])).timestamp())


def message_of(job: JsonObject, queue: str) -> JsonObject:
    """Returns the message in a job. A job from a schedule or an SDK calls the task with its name."""
    message: Any = kombu_json.loads(encode(job["payload"], "payload", sys.maxsize)) or {}
    if not (isinstance(message, dict) and "properties" in message):
        if not isinstance(message, dict) or message.keys() - {"args", "kwargs"}:
            raise ValueError('the payload of a Celery task must be an object with "args" or "kwargs"')
        message = {
            "body": kombu_json.dumps([message.get("args", []), message.get("kwargs", {}), {}]),
            "content-type": "application/json",
            "content-encoding": "utf-8",
            "headers": {"lang": "py", "task": job.get("name"), "id": str(uuid.uuid4())},
            "properties": {"delivery_info": {"exchange": "", "routing_key": queue}},
        }
    message["properties"]["delivery_info"]["redelivered"] = job.get("redelivered", False)
    if message["headers"].get("eta") and _eta_of(message["headers"]) > time.time() + _CLOCK_SKEW_SECONDS_MAX:
        message["headers"]["eta"] = None
    return message  # type: ignore[no-any-return]
