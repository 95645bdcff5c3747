"""A scripted broker that replaces httpx's network transport."""

import asyncio
import json
import time
from collections import defaultdict
from dataclasses import dataclass
from typing import Any

import httpx
import openapi

HANG = object()


def problem(status: int, type: str) -> httpx.Response:
    return httpx.Response(status, json={"type": f"urn:millrace:problem:{type}", "detail": type})


@dataclass
class Received:
    request: httpx.Request
    body: Any
    at: float


class FakeBroker(httpx.AsyncBaseTransport):
    """Responds by operation ID: first from `once`, then from `always`, then as a minimal queue and lock.

    A scripted response is a JSON body, an `httpx.Response`, an exception to raise, or `HANG`.
    """

    def __init__(self) -> None:
        self.once: dict[str, list[object]] = defaultdict(list)
        self.always: dict[str, object] = {}
        self.received: dict[str, list[Received]] = defaultdict(list)
        self.latency = 0.001
        self.waiting: list[str] = []
        self.fields: dict[str, dict[str, object]] = {}
        """Further fields of leased jobs, by ID."""
        self.leased: dict[str, str] = {}
        self.leased_max = 0
        self.poll_count = 0
        """The long polls that are open."""
        self.outcomes: dict[str, Any] = {}
        self.is_locked = False

    def add(self, id: str, name: str, payload: object = None) -> None:
        self.waiting.append(id)
        self.fields[id] = {"name": name, "payload": payload}

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        operation = openapi.validate(request)["operationId"]
        body = json.loads(request.content or "{}")
        self.received[operation].append(Received(request, body, time.monotonic()))
        response = self.once[operation].pop(0) if self.once[operation] else self.always.get(operation)
        response = response or self._apply(operation, body)
        if response == {"jobs": [], "available": False}:
            self.poll_count += 1
            try:
                await asyncio.sleep(body["wait_ms"] / 1000)
            finally:
                self.poll_count -= 1
        else:
            await asyncio.sleep(self.latency)
        if response is HANG:
            await asyncio.Future()
        if isinstance(response, Exception):
            raise response
        return response if isinstance(response, httpx.Response) else httpx.Response(200, json=response)

    def _apply(self, operation: str, body: Any) -> object:
        match operation:
            case "acquireLock" | "renewLock" | "releaseLock":
                self.is_locked = operation != "releaseLock"
                return {"token": 7}
            case "takeJobs":
                jobs = self._take(body)
                return {"jobs": jobs, "available": bool(jobs or self.waiting)}
            case "reportJobs":
                for report in body["reports"]:
                    if report["action"] != "renew":
                        self.leased.pop(report["id"], None)
                        self.outcomes[report["id"]] = report
                jobs = self._take(body["take"]) if "take" in body else []
                return {"results": [{"status": "ok"} for _ in body["reports"]], "jobs": jobs}
        return problem(404, "not-found")

    def _take(self, take: Any) -> list[object]:
        if take["request_id"] not in self.leased.values():
            self.leased |= dict.fromkeys(self.waiting[: take["max_jobs"]], take["request_id"])
            del self.waiting[: take["max_jobs"]]
        self.leased_max = max(self.leased_max, len(self.leased))
        ids = [id for id, request_id in self.leased.items() if request_id == take["request_id"]]
        return [{"id": id, "token": 1, "attempt": 1, "payload": id, **self.fields.get(id, {})} for id in ids]
