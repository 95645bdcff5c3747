import asyncio
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta, timezone
from decimal import Decimal
from enum import Enum
from typing import Any, Literal
from uuid import UUID

import pytest
from fake_broker import FakeBroker, problem
from pydantic import BaseModel, Field, SecretStr, field_serializer
from typing_extensions import assert_type

from millrace import (
    AsyncMillrace,
    InvalidRequestError,
    JobFailedError,
    LeasedJob,
    LeaseLostError,
    Millrace,
    MillraceError,
    SnoozeError,
    current_job,
    testing,
)
from millrace.testing import FakeJob

ID = UUID(int=7)


class Size(Enum):
    LARGE = "large"


@dataclass
class Refund:
    kind: Literal["refund"]
    price: Decimal


@dataclass
class Order:
    kind: Literal["order"]
    price: Decimal
    sizes: dict[int, Size] = field(default_factory=dict)
    parts: "list[Order] | None" = None


async def test_arguments_and_results_are_plain_json_and_regain_their_types(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    @client.task(name="bill")
    async def bill(
        id: UUID, /, item: Refund | Order, *days: date, at: datetime | None, **tags: set[UUID]
    ) -> Order:
        calls.append((id, item, days, at, tags, current_job().id))
        return order

    calls: list[object] = []
    order = Order("order", Decimal("1.10"), {1: Size.LARGE}, [Order("order", Decimal(2))])
    at = datetime(2026, 1, 2, 3, tzinfo=timezone.utc)
    broker.always |= {"enqueueJob": {"id": "a"}, "getQueue": {"name": "bill"}}
    job = (
        await bill.options(group="acme").options(timeout=2).enqueue_async(ID, order, at.date(), at=at, x={ID})
    )
    sent = broker.received["enqueueJob"][0].body
    assert (sent["group"], sent["timeout_ms"]) == ("acme", 2000)
    part: object = {"kind": "order", "price": "2", "sizes": {}, "parts": None}
    assert sent["payload"] == {
        "id": str(ID),
        "item": {"kind": "order", "price": "1.10", "sizes": {"1": "large"}, "parts": [part]},
        "days": ["2026-01-02"],
        "at": "2026-01-02T03:00:00+00:00",
        "x": [str(ID)],
    }

    broker.add("a", sent["name"], sent["payload"])
    async with client.task_worker():
        await asyncio.sleep(1)
    assert calls == [(ID, order, (at.date(),), at, {"x": {ID}}, "a")]
    broker.once["getJob"] = [
        {"state": "completed", **broker.outcomes["a"]},
        {"state": "failed", "error": "boom"},
    ]
    assert assert_type(await job.result_async(), Order) == order
    with pytest.raises(JobFailedError, match="boom"):
        await job.result_async()


@pytest.mark.parametrize(
    ("payload", "message"),
    [
        ("text", "must be a JSON object"),
        (None, "argument price is missing"),
        ({"price": "cheap"}, "argument price is invalid"),
        ({"price": 1.5, "colour": 1}, "argument colour is unknown"),
    ],
)
async def test_a_payload_that_does_not_fit_fails_permanently(
    client: AsyncMillrace, broker: FakeBroker, payload: object, message: str
) -> None:
    @client.task(name="bill")
    async def bill(price: Decimal, count: int = 1) -> None: ...

    broker.always["getQueue"] = {"name": "bill"}
    broker.add("a", "bill", payload)
    async with client.task_worker():
        await asyncio.sleep(1)
    outcome = broker.outcomes["a"]
    assert (outcome["error_type"], outcome["retryable"]) == ("InvalidPayloadError", False)
    assert message in outcome["error"]


class Trial(BaseModel, strict=True):
    starts_on: date = Field(serialization_alias="startsOn")
    seats: int = Field(alias="Seats", gt=0)


async def test_pydantic_models_are_restored_and_validated(client: AsyncMillrace, broker: FakeBroker) -> None:
    @client.task(name="extend")
    async def extend(trials: list[Trial], by: timedelta) -> date:
        return trials[0].starts_on + by

    job = extend.new_job([Trial(starts_on=date(2027, 1, 1), Seats=2)], timedelta(days=1))
    assert job.payload == {"trials": [{"starts_on": "2027-01-01", "seats": 2}], "by": 86_400}
    broker.always["getQueue"] = {"name": "default"}
    broker.add("a", "extend", job.payload)
    broker.add("b", "extend", {"trials": [{"starts_on": "2027-01-01", "seats": 0}], "by": 1})
    async with client.task_worker():
        await asyncio.sleep(1)
    assert broker.outcomes["a"]["result"] == "2027-01-02"
    assert broker.outcomes["b"]["error_type"] == "InvalidPayloadError"


class Login(BaseModel):
    password: SecretStr


class RevealedLogin(Login):
    @field_serializer("password", when_used="json")
    def reveal(self, password: SecretStr) -> str:
        return password.get_secret_value()


def test_an_argument_that_pydantic_would_mask_is_rejected(client: AsyncMillrace) -> None:
    @client.task(name="save")
    def save(value: list[Login] | RevealedLogin | str) -> None: ...

    with pytest.raises(InvalidRequestError, match="different SecretStr"):
        save.new_job([Login(password=SecretStr("a"))])
    assert save.new_job(RevealedLogin(password=SecretStr("a"))).payload == {"value": {"password": "a"}}
    assert save.new_job("*" * 10).payload == {"value": "*" * 10}


def test_a_keyword_cannot_overwrite_a_positional_argument(client: AsyncMillrace) -> None:
    @client.task(name="run")
    def run(*args: int, **kwargs: object) -> None: ...

    with pytest.raises(TypeError, match="rename"):
        run.new_job(1, args=[2])


async def test_a_queue_that_was_created_meanwhile_keeps_its_settings(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    missing = problem(404, "queue-not-found")
    broker.once["enqueueJob"] = [missing, {"id": "a"}]
    broker.always |= {"getQueue": missing, "patchQueue": {"name": "default", "timeout_ms": 9}}
    assert (await client.task(name="run")(lambda: None).enqueue_async()).id == "a"
    assert [each.body for each in broker.received["patchQueue"]] == [{}]


async def test_a_worker_creates_its_queue_after_an_outage_and_never_changes_it(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    client.task(queue="mail", timeout=5)(asyncio.sleep)
    broker.always |= {"getQueue": problem(503, "unavailable"), "patchQueue": {"name": "mail"}}
    async with client.task_worker("mail"):
        await asyncio.sleep(60)
        broker.always["getQueue"] = problem(404, "queue-not-found")
        await asyncio.sleep(5)
    broker.always["getQueue"] = {"name": "mail", "timeout_ms": 9}
    async with client.task_worker("mail"):
        await asyncio.sleep(1)
    assert [each.body for each in broker.received["patchQueue"]] == [{}]


def test_mistakes_fail_before_any_request(client: AsyncMillrace) -> None:
    task: Any = client.task(asyncio.sleep)
    blocking = Millrace("http://a")
    blocking.task(asyncio.sleep)
    decorator: Any = client.task
    for mistake in (
        lambda: decorator(max_retries=3),
        lambda: task.options(eta=1),
        task.enqueue,
        blocking.task_worker,
    ):
        with pytest.raises(TypeError):
            mistake()


async def test_depends_on_takes_enqueued_jobs_and_ids(client: AsyncMillrace, broker: FakeBroker) -> None:
    @client.task(name="bill")
    async def bill() -> None: ...

    broker.always |= {"getQueue": {"name": "bill"}, "enqueueJob": {"id": "1-a"}}
    jobs = [await bill.enqueue_async(), await client.jobs.enqueue("bill", None)]
    await bill.options(depends_on=[*jobs, "2-b"]).enqueue_async()
    assert broker.received["enqueueJob"][-1].body["depends_on"] == ["1-a", "1-a", "2-b"]


def test_progress_rejects_a_value_that_is_not_a_number() -> None:
    half: Any = "50"
    with FakeJob(None), pytest.raises(TypeError, match="takes a percentage"):
        current_job().progress(half)


def test_a_fake_job_is_current_only_in_its_block() -> None:
    with FakeJob({"id": ID}, dependency_results=[Decimal(1)]) as job:
        assert (current_job().payload, current_job().dependency_results()) == ({"id": str(ID)}, ["1"])
    with pytest.raises(MillraceError, match="FakeJob"):
        current_job()
    job.cancelled.set()
    with pytest.raises(LeaseLostError):
        job.check()


def test_a_handler_that_swallows_cancellations_lets_asyncio_run_return(
    client: AsyncMillrace, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def handler(_: LeasedJob) -> None:
        worker.stop(0)
        while True:
            with suppress(asyncio.CancelledError):
                await asyncio.Future()

    monkeypatch.setattr("millrace._attempt.CANCEL_SECONDS", 0.01)
    broker.waiting = ["a"]
    worker = client.jobs.worker("mail", handler)
    asyncio.run(worker.run())
    assert broker.outcomes["a"]["action"] == "release"


def test_a_delay_can_be_a_time_or_in_the_past(client: AsyncMillrace) -> None:
    task = client.task(name="remind", delay=60)(lambda: None)
    past = datetime(2020, 1, 1, tzinfo=timezone.utc)
    with testing.FakeBroker() as broker:
        task.options(delay=past).enqueue()
        task.options(run_at=past).enqueue_in(None)
        task.options(delay=past - datetime.now(timezone.utc)).enqueue()
        with pytest.raises(InvalidRequestError, match=r"delay .* time zone"):
            task.options(delay=datetime(2020, 1, 1)).enqueue()
    at = "2020-01-01T00:00:00.000Z"
    assert [(job.delay_ms, job.run_at) for job in broker.jobs] == [(0, at), (0, at), (0, None)]
    assert (SnoozeError(past).delay, SnoozeError(-1).delay) == (0, 0)


async def test_a_call_can_choose_among_the_queues_of_its_task(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    task = client.task(name="send", queue=["mail", "urgent"])(lambda: "sent")
    task.schedule("daily", "@daily")
    pay_out = client.task(name="pay_out", queue="payments")(lambda: None)
    with testing.FakeBroker() as fake:
        job = task.options(queue="urgent").enqueue()
        fake.run_jobs()
        assert (fake.jobs[0].queue, job.result(), task.queue) == ("urgent", "sent", "mail")
    with pytest.raises(InvalidRequestError, match=r"pass queue=\['payments', 'urgent'\]"):
        pay_out.options(queue="urgent")
    broker.always["getQueue"] = {"name": "urgent"}
    async with client.task_worker("urgent"):
        await asyncio.sleep(1)
    take = broker.received["takeJobs"][0]
    # A user who may write to this queue must not reach the tasks of another.
    assert (take.request.url.path, take.body["names"]) == ("/v1/queues/urgent/take", ["send"])
    assert not broker.received["getSchedule"]
