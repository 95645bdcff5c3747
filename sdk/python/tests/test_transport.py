import asyncio
import pickle
import socket
import time
from decimal import Decimal
from typing import Any
from unittest.mock import patch

import httpx
import pytest
from fake_broker import HANG, FakeBroker, problem

from millrace import (
    AsyncMillrace,
    InvalidRequestError,
    PayloadTooLargeError,
    QuotaExceededError,
    UnavailableError,
)


async def test_retries_keep_their_key_and_calls_reuse_its_slot(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.once["addToCounters"] = [HANG, problem(409, "idempotency-key-in-progress"), httpx.ReadError("")]
    broker.always["addToCounters"] = {"value": str(2**63 - 1)}
    for _ in range(2):
        assert await client.counters.increment("web", "home") == 2**63 - 1
    requests = [each.request for each in broker.received["addToCounters"]]
    slot = requests[0].headers["idempotency-key"].removesuffix(":1")
    assert [each.headers["idempotency-key"] for each in requests] == [f"{slot}:1"] * 4 + [f"{slot}:2"]
    assert [each.url.host for each in requests] == list("ababb")


async def test_an_unsafe_request_is_repeated_only_if_unsent(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.once["testWebhook"] = [httpx.ConnectError("refused"), httpx.ReadError("reset")]
    with pytest.raises(UnavailableError, match=r"http://a .*refused.*http://b .*reset"):
        await client.webhooks.test("shop")


async def test_a_burst_of_checks_waits_instead_of_failing(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.latency, broker.always["checkLimits"] = 0.3, {"results": [{"allowed": True}] * 10}
    with patch("millrace._batcher.BATCH_ITEMS_MAX", 10):
        assert all(await asyncio.gather(*(client.limits.check("api") for _ in range(200))))
    assert time.monotonic() > 1


async def test_a_burst_of_checks_ends_after_1_s_in_an_outage(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.always["checkLimits"] = HANG
    results = await asyncio.gather(*(client.limits.check("api") for _ in range(200)), return_exceptions=True)
    assert {type(result) for result in results} == {UnavailableError}
    assert time.monotonic() < 1.1


async def test_an_exceeded_cap_is_not_retried(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.once["patchQueue"] = [problem(503, "idempotency-key-too-many")]
    with pytest.raises(QuotaExceededError) as caught:
        await client.queues.set("mail")
    assert pickle.loads(pickle.dumps(caught.value)).type == "idempotency-key-too-many"


async def test_payloads_are_checked_before_sending(client: AsyncMillrace, broker: FakeBroker) -> None:
    with pytest.raises(PayloadTooLargeError):
        await client.jobs.enqueue("mail", "é" * 2**25)
    with pytest.raises(InvalidRequestError):
        await client.jobs.enqueue("mail", float("nan"))
    assert not broker.received


async def test_unusual_payloads_keep_their_value(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.once["enqueueJob"] = [{"id": "1"}]
    await client.jobs.enqueue("mail", [2**64, 1.0, "\ud800"])
    assert rb'[18446744073709551616,1.0,"\ud800"]' in broker.received["enqueueJob"][0].request.content
    broker.once["getJob"] = [httpx.Response(200, content=f'{{"payload":{"9" * 5000}}}')]
    assert (await client.jobs.get("mail", "1")).payload == Decimal("9" * 5000)


@pytest.mark.parametrize(
    "options",
    [{"urls": "http://ann:hidden@a"}, {"urls": "ann:hidden"}, {"token": "hidden\nx"}, {"password": "hidden"}],
)
def test_invalid_options_do_not_reveal_credentials(options: dict[str, Any]) -> None:
    with pytest.raises(InvalidRequestError) as caught:
        AsyncMillrace(**options)
    assert "hidden" not in str(caught.value)


def test_a_cancellation_at_any_await_ends_a_real_request() -> None:
    async def cancel_after(steps: int) -> None:
        task = asyncio.create_task(client.queues.get("mail"))
        for _ in range(steps):
            await asyncio.sleep(0)
        task.cancel()
        _, pending = await asyncio.wait(asyncio.all_tasks() - {asyncio.current_task()}, timeout=10)
        assert not pending

    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = AsyncMillrace(f"http://127.0.0.1:{silent.getsockname()[1]}", request_timeout=3600)
        for steps in range(30):
            asyncio.run(cancel_after(steps))


def test_names_a_missing_certificate_file() -> None:
    with pytest.raises(InvalidRequestError, match="cannot load ca_file /missing/ca: "):
        AsyncMillrace(ca_file="/missing/ca", token="secret")
