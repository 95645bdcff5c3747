import time
from typing import Any

import httpx
import pytest
from fake_broker import HANG, FakeBroker
from fastapi import FastAPI

from millrace import AsyncMillrace
from millrace.asgi import RateLimitMiddleware


def serve(client: AsyncMillrace, **options: Any) -> httpx.AsyncClient:
    app = FastAPI()
    app.add_middleware(RateLimitMiddleware, client=client, limit="api", **options)

    @app.get("/{divisor}")
    async def divide(divisor: int) -> float:
        return 1 / divisor

    return httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://app")


async def test_a_rejection_has_the_headers_of_the_check(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.always["checkLimits"] = {"results": [{"allowed": False, "headers": {"Retry-After": "9"}}]}
    web = serve(client, skip=lambda scope: scope["path"] == "/2")
    response = await web.get("/1")
    assert (response.status_code, response.headers["retry-after"]) == (429, "9")
    assert (await web.get("/2")).status_code == 200


async def test_a_concurrency_slot_is_freed_if_the_endpoint_fails(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.always["checkLimits"] = {"results": [{"allowed": True, "lease": "api@1"}]}
    with pytest.raises(ZeroDivisionError):
        await serve(client).get("/0")
    assert broker.received["checkLimits"][1].body[0]["lease"] == "api@1"


async def test_an_outage_is_logged_once_and_delays_few_requests(
    client: AsyncMillrace, broker: FakeBroker, caplog: pytest.LogCaptureFixture
) -> None:
    broker.always["checkLimits"] = HANG
    web = serve(client)
    assert {(await web.get("/1")).status_code for _ in range(20)} == {200}
    assert time.monotonic() < 3
    assert len(caplog.records) == 1
