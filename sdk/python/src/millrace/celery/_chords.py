"""Lets a chord continue when an operator retries the job of a failed member.

Celery counts each member once, so by itself it would run the member again, and never the chord's body.
"""

import time
from collections.abc import Iterator
from typing import Any

from celery.states import PROPAGATE_STATES

from .._celery_relay import RELEASE
from .._codec import JsonObject
from ._broker import logger
from ._delivery import failed

_BACKEND_RETRY_MS = 5000


def rejoin_chord(request: Any) -> JsonObject | None:
    """Takes back a task's failure from its chords. Returns the job's report if the task must not run."""
    try:
        context = request._context
        own = {
            "task_id": context.id,
            "group_id": context.group,
            "chord": context.chord,
            "chain": context.chain,
        }
        memberships = list(_memberships(own))
    except Exception:
        return None  # The task fails when Celery decodes its message.
    try:
        for member in memberships:
            if not _rejoin(request.task.backend, member, request.message.enqueued_at):
                return failed(
                    "ChordError", "the task did not run, because its chord has ended: run the chord again"
                )
    except Exception as error:
        logger.warning(
            "postponed task %s, because the state of its chord is unavailable: %r", request.id, error
        )
        return {**RELEASE, "delay_ms": _BACKEND_RETRY_MS}
    return None


def _memberships(options: JsonObject) -> Iterator[JsonObject]:
    """Yields the options of each member of a chord to which Celery propagates a task's failure."""
    for step in (options, *(each["options"] for each in options.get("chain") or ())):
        if step.get("chord"):
            yield step
            yield from _memberships(step["chord"]["options"])


def _rejoin(backend: Any, member: JsonObject, enqueued_at: float) -> bool:
    """Returns whether the chord's body can still run."""
    body_id = member["chord"]["options"].get("task_id")
    has_failed = bool(body_id) and backend.get_state(body_id) in PROPAGATE_STATES
    # Only Celery's backend for Redis keeps the members' results after a chord has failed.
    if not hasattr(backend, "_chord_zset"):
        return not has_failed
    may_have_expired = bool(backend.expires) and time.time() - enqueued_at > backend.expires
    if not (has_failed or may_have_expired or backend.get_state(member["task_id"]) in PROPAGATE_STATES):
        return True
    client, group = backend.client, member["group_id"]
    results, size, added, counted, claim = (backend.get_key_for_group(group, f".{key}") for key in "jstdc")
    entries = (client.zrange if backend._chord_zset else client.lrange)(results, 0, -1)
    if not entries:
        return bool(client.exists(size)) or not (has_failed or may_have_expired)
    with client.pipeline() as changes:
        if has_failed:
            # Celery deleted the size when it had all results.
            changes.set(size, len(entries) - int(client.get(added) or 0), nx=True, ex=backend.expires or None)
            changes.delete(claim)
        # A failed chord waits for all of its failed members, so that it does not fail again after each one.
        failed_ids = set()
        for entry in entries:
            _, task_id, state, _ = backend.decode(entry)
            if state in PROPAGATE_STATES and (has_failed or task_id == member["task_id"]):
                failed_ids.add(task_id.encode())
                changes.zrem(results, entry) if backend._chord_zset else changes.lrem(results, 1, entry)
        for each in client.smembers(counted) if failed_ids else ():
            if each.rpartition(b":")[0] in failed_ids:
                changes.srem(counted, each)
        changes.execute()
    return True
