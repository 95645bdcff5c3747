import asyncio
import time
from contextlib import suppress

import pytest
from fake_broker import HANG, FakeBroker

from millrace import AsyncMillrace, LeasedJob


async def test_leases_never_exceed_slots(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.waiting = [str(number) for number in range(100)]
    async with client.jobs.worker("mail", lambda job: asyncio.sleep(int(job.id) % 2), concurrency=10):
        await asyncio.sleep(20)
    assert (len(broker.outcomes), broker.leased_max) == (100, 10)


async def test_jobs_that_end_together_share_one_request(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.waiting = [str(number) for number in range(100)]
    async with client.jobs.worker("mail", lambda _: asyncio.sleep(0), concurrency=10):
        await asyncio.sleep(1)
    assert [len(each.body["reports"]) for each in broker.received["reportJobs"]] == [10] * 10


async def test_large_results_are_split_between_requests(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.waiting = list("abcdef")
    async with client.jobs.worker("mail", lambda _: asyncio.sleep(0, "x" * 262_142), concurrency=6):
        await asyncio.sleep(1)
    assert [outcome["action"] for outcome in broker.outcomes.values()] == ["complete"] * 6


@pytest.mark.parametrize(
    "error", [ValueError("x" * 2**21), SystemExit(), BaseException(), asyncio.CancelledError()]
)
async def test_any_error_fails_only_its_attempt(
    client: AsyncMillrace, broker: FakeBroker, error: BaseException
) -> None:
    async def handler(_: LeasedJob) -> None:
        raise error

    broker.waiting = ["a", "b"]
    async with client.jobs.worker("mail", handler):
        await asyncio.sleep(1)
    assert [outcome["action"] for outcome in broker.outcomes.values()] == ["fail", "fail"]


async def test_a_result_is_reported_after_a_long_outage(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.waiting, broker.once["reportJobs"] = ["a"], [HANG] * 20
    async with client.jobs.worker("mail", lambda _: asyncio.sleep(0, "sent")):
        await asyncio.sleep(200)
    assert broker.outcomes["a"]["result"] == "sent"
    assert len({each.body["take"]["request_id"] for each in broker.received["reportJobs"]}) == 1


async def test_a_cancelled_handler_cannot_complete_its_job(client: AsyncMillrace, broker: FakeBroker) -> None:
    async def handler(_: LeasedJob) -> None:
        with suppress(asyncio.CancelledError):
            await asyncio.Future()

    broker.waiting = ["a"]
    async with client.jobs.worker("mail", handler, lease=3, stop_timeout=10):
        await asyncio.sleep(1)
    assert broker.outcomes["a"]["action"] == "release"
    assert 11 < time.monotonic() < 11.5


async def test_a_cancellation_at_any_await_leaves_no_lease(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.latency = 0
    for steps in range(60):
        broker.waiting = list("abc")
        task = asyncio.create_task(
            client.jobs.worker("mail", lambda _: asyncio.sleep(0), concurrency=2).run()
        )
        for _ in range(steps):
            await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task], timeout=0.1)
        assert task.cancelled()
        assert not broker.leased
    assert {outcome["action"] for outcome in broker.outcomes.values()} == {"complete"}
