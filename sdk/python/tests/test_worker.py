import asyncio
import math
import time
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Future
from contextlib import suppress
from contextvars import ContextVar

import pytest
from fake_broker import HANG, FakeBroker, problem

from millrace import AsyncMillrace, InvalidRequestError, LeasedJob, MillraceError, SnoozeError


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


def generator() -> Iterator[None]:
    yield


async def async_generator() -> AsyncIterator[None]:
    yield


@pytest.mark.parametrize(
    "work", [lambda: asyncio.sleep(0), generator, async_generator, asyncio.Future, Future]
)
async def test_a_handler_that_returns_unfinished_work_fails_its_job(
    client: AsyncMillrace, broker: FakeBroker, work: Callable[[], object]
) -> None:
    broker.waiting = ["a"]
    async with client.jobs.worker("mail", lambda _: asyncio.sleep(0, work())):
        await asyncio.sleep(1)
    assert (broker.outcomes["a"]["action"], broker.outcomes["a"].get("retryable")) == ("fail", False)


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


async def test_a_worker_fails_when_hung_handlers_have_all_slots(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    async def hang(_: LeasedJob) -> None:
        while not may_return.is_set():
            with suppress(asyncio.CancelledError):
                await may_return.wait()

    may_return = asyncio.Event()
    errors: list[MillraceError] = []
    broker.waiting = [str(number) for number in range(15)]
    broker.fields = {id: {"timeout_ms": 100} for id in broker.waiting}
    with pytest.raises(MillraceError, match="cannot take jobs, because 11 handlers are hung"):
        await client.jobs.worker("mail", hang, on_error=errors.append).run()
    assert [outcome["error_type"] for outcome in broker.outcomes.values()] == ["JobTimeout"] * 11
    assert "in hang" in broker.outcomes["0"]["error_stack"]
    assert (len(broker.waiting), len(errors)) == (4, 11)
    may_return.set()


async def test_only_a_job_that_has_not_run_is_safe_to_repeat(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    async def snooze(_: LeasedJob) -> None:
        raise SnoozeError(5)

    for name in ("snoozed", "unknown", "stopped"):
        broker.add(name, name)
    async with client.jobs.worker(
        "mail", {"snoozed": snooze, "stopped": lambda _: asyncio.sleep(60)}, stop_timeout=0
    ):
        await asyncio.sleep(1)
    assert {id: (each["action"], "safe_to_repeat" in each) for id, each in broker.outcomes.items()} == {
        "snoozed": ("release", True),
        "unknown": ("release", True),
        "stopped": ("release", False),
    }


async def test_a_job_that_no_worker_knows_is_logged_once(client: AsyncMillrace, broker: FakeBroker) -> None:
    errors: list[MillraceError] = []
    handlers = {"new": "missing", "elsewhere": "present"}
    broker.always["getQueue"] = {"status": {"unhandled": 1}}
    broker.always["getQueueActivity"] = {
        "names": [
            {"name": name, "handler": each, "counts": {"waiting": 1}} for name, each in handlers.items()
        ]
    }
    async with client.jobs.worker("mail", {"old": lambda _: asyncio.sleep(0)}, on_error=errors.append):
        await asyncio.sleep(60)
    assert ["the jobs named 'new'" in error.detail for error in errors] == [True]


async def test_a_handler_inherits_no_context_variables(client: AsyncMillrace, broker: FakeBroker) -> None:
    cache_client = ContextVar("cache_client", default="own")
    cache_client.set("shared")
    broker.waiting = ["a"]
    async with client.jobs.worker("mail", lambda _: asyncio.sleep(0, cache_client.get())):
        await asyncio.sleep(1)
    assert broker.outcomes["a"]["result"] == "own"


async def test_a_lost_lease_is_abandoned_after_the_outage(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.waiting, broker.always["reportJobs"] = ["a"], problem(503, "unavailable")
    async with client.jobs.worker("mail", lambda _: asyncio.sleep(500), lease=3, on_error=lambda _: 1 / 0):
        await asyncio.sleep(30)
        del broker.always["reportJobs"]
        await asyncio.sleep(5)
    assert broker.outcomes["a"]["action"] == "abandon"


async def test_progress_is_sent_once_per_second_if_it_changed(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    async def handler(job: LeasedJob) -> None:
        for step in range(250):
            job.progress(step)
            job.progress(math.nan)
            job.log(f"step {step:20}")
            await asyncio.sleep(0.01)
        await asyncio.sleep(15)

    broker.waiting = ["a"]
    async with client.jobs.worker("mail", handler):
        await asyncio.sleep(20)
    sent = [(int(each.at), "log" in each.body["reports"][0]) for each in broker.received["reportJobs"]]
    assert sent == [(1, True), (2, True), (3, True), (13, False), (17, True)]
    outcome = broker.outcomes["a"]
    assert (outcome["progress"], len(outcome["log"]), outcome["log"][-4:]) == (100, 4000, " 249")


async def test_a_failure_has_its_causes_and_last_frames(client: AsyncMillrace, broker: FakeBroker) -> None:
    class Unprintable(Exception):
        exceptions = (KeyError("member"),)

        def __str__(self) -> str:
            raise ValueError

    def descend(depth: int) -> None:
        error, cause = OSError("x" * 100_000), Unprintable()
        cause.__cause__ = error
        if depth == 0:
            raise error from cause
        if depth % 2:
            return descend(depth - 1)
        return descend(depth - 1)

    async def handler(_: LeasedJob) -> None:
        descend(300)

    broker.waiting = ["a"]
    async with client.jobs.worker("mail", handler):
        await asyncio.sleep(1)
    outcome = broker.outcomes["a"]
    assert (outcome["error_type"], len(outcome["error_stack"])) == ("OSError", 8000)
    assert "raise error from cause" in outcome["error_stack"]
    unprintable, member = outcome["error_cause"].splitlines()
    assert ("Unprintable" in unprintable, member) == (True, "KeyError: 'member'")


@pytest.mark.parametrize("delay", [math.nan, 367 * 86_400])
def test_an_invalid_snooze_is_rejected(delay: float) -> None:
    with pytest.raises(InvalidRequestError):
        SnoozeError(delay)


async def test_a_job_runs_only_with_the_handler_of_its_name(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.waiting = ["a"]
    broker.add("b", "sms")
    broker.add("c", "fax")
    async with client.jobs.worker(
        "mail", {"": lambda _: asyncio.sleep(0, 1), "sms": lambda _: asyncio.sleep(0, 2)}
    ):
        await asyncio.sleep(1)
    assert [each.get("result", each["action"]) for each in broker.outcomes.values()] == [1, 2, "release"]


@pytest.mark.parametrize("result", [object(), math.nan, "x" * 2**26], ids=["object", "nan", "large"])
async def test_an_unstorable_result_completes_its_job(
    client: AsyncMillrace, broker: FakeBroker, result: object
) -> None:
    broker.waiting = ["a"]
    async with client.jobs.worker("mail", lambda _: asyncio.sleep(0, result)):
        await asyncio.sleep(1)
    assert broker.outcomes["a"]["action"] == "complete"
    assert "the result" in broker.outcomes["a"]["error"]
