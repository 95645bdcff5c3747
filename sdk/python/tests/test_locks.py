import asyncio
import sys

import pytest
from fake_broker import HANG, FakeBroker, problem

from millrace import AsyncMillrace, HeldLock, LockLostError, Millrace


async def hold(client: AsyncMillrace, seconds: float) -> None:
    async with client.locks.acquire("report", ttl=3):
        await asyncio.sleep(seconds)


async def test_a_lock_survives_a_frozen_broker(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.once["renewLock"] = [HANG]
    await hold(client, 10)
    assert not broker.is_locked


async def test_work_is_cancelled_before_the_broker_can_expire_it(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.latency, broker.always["renewLock"] = 0.9, HANG
    with pytest.raises(LockLostError):
        await hold(client, 10)
    assert 2 < broker.received["releaseLock"][0].at < 3
    if sys.version_info >= (3, 11):
        assert not any(task.cancelling() for task in asyncio.all_tasks())


async def test_a_late_grant_is_confirmed_before_work_starts(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.once["acquireLock"], broker.once["renewLock"] = [HANG], [problem(409, "lock-lost")]
    await hold(client, 0)
    assert len(broker.received["acquireLock"]) == 3


async def test_a_waiting_request_has_no_idempotency_key(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.once["acquireLock"] = [problem(409, "lock-held")]
    await hold(client, 0)
    assert ["idempotency-key" in each.request.headers for each in broker.received["acquireLock"]] == [
        True,
        False,
    ]


async def test_a_cancellation_at_any_await_releases_the_lock(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.latency = 0
    for steps in range(100):
        task = asyncio.create_task(hold(client, 0))
        for _ in range(steps):
            await asyncio.sleep(0)
        was_running = task.cancel()
        await asyncio.sleep(1)
        assert task.cancelled() == was_running
        assert not broker.is_locked
    assert not was_running


async def test_an_election_continues_after_an_outage_and_a_loss(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.once["acquireLock"], broker.once["renewLock"] = [HANG] * 6, [problem(409, "lock-lost")]
    terms: asyncio.Queue[HeldLock] = asyncio.Queue()

    async def lead(lock: HeldLock) -> None:
        terms.put_nowait(lock)
        await asyncio.Future()

    async with client.locks.elect("leader", lead):
        first, second = await terms.get(), await terms.get()
        assert (first.cancelled.is_set(), second.cancelled.is_set()) == (True, False)
    assert second.cancelled.is_set()
    assert not broker.is_locked


async def test_a_loss_takes_precedence_over_the_error_that_it_causes(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.once["renewLock"] = [problem(409, "lock-lost")]

    async def work() -> None:
        async with client.locks.acquire("report"):
            try:
                await asyncio.Future()
            finally:
                raise OSError("the transaction was aborted")

    with pytest.raises(LockLostError):
        await work()


def test_acquiring_without_a_with_statement_is_reported() -> None:
    with Millrace() as client:
        with pytest.raises(TypeError, match="not acquired"):
            bool(client.locks.try_acquire("report"))
        with pytest.warns(RuntimeWarning, match="not acquired"):
            client.locks.acquire("report")
