import asyncio
from collections.abc import Iterator
from datetime import datetime, timezone
from unittest.mock import Mock

import pytest

from millrace import AsyncMillrace, LeasedJob, Millrace, SnoozeError, current_job
from millrace.testing import FakeBroker, FakeJob, RecordedEvent, RecordedRecord


@pytest.fixture
def fake() -> Iterator[FakeBroker]:
    with FakeBroker() as broker:
        yield broker


def test_records_copies_of_direct_and_outbox_calls(fake: FakeBroker) -> None:
    client, value = Millrace(), [1]
    for calls in (client, client.outbox(None)):
        calls.records.publish("orders", value, key=7, headers={"a": b"b"})
        calls.webhooks.send(7, "paid", value, id="a")
        calls.jobs.enqueue("mail", value)
    value.clear()
    assert fake.records == [RecordedRecord("orders", [1], "7", {"a": b"b"})] * 2
    assert fake.events == [RecordedEvent("7", "paid", [1], "a", "webhook-events")] * 2
    assert [job.payload for job in fake.jobs] == [[1], [1]]


def test_runs_tasks_in_their_hooks_after_their_dependencies(fake: FakeBroker) -> None:
    client, names = Millrace(), []
    square = client.task(name="square", debounce=True, deduplication_id=1)(lambda n: n * n)

    @client.task(name="total", priority=9)
    async def total() -> object:
        return await current_job().dependency_results_async()

    @client.around_task
    def hook(job: LeasedJob) -> Iterator[None]:
        names.append(job.name)
        yield

    square.enqueue(2)
    job = total.options(depends_on=[square.enqueue(3)]).enqueue()
    with pytest.raises(AssertionError, match="call run_jobs"):
        job.result()
    fake.run_jobs()
    assert (job.result(), names) == ([9], ["square", "total"])


def test_each_task_has_its_own_deduplication_ids(fake: FakeBroker) -> None:
    client = Millrace()
    tasks = [client.task(name=name, deduplication_id=17)(lambda: None) for name in ("ship", "bill")]
    ship, bill, again = (task.enqueue().id for task in (*tasks, tasks[0]))
    assert ship == again != bill
    found = client.jobs.find("default", 17, name="ship")
    assert found is not None
    assert found.id == ship


def test_a_deduplication_id_is_free_when_its_job_has_finished(fake: FakeBroker) -> None:
    def is_duplicate(_: object = None) -> bool:
        return Millrace().jobs.enqueue("mail", 1, deduplication_id=17).duplicate

    assert [is_duplicate(), is_duplicate()] == [False, True]
    fake.run_jobs("mail", is_duplicate)
    assert [fake.jobs[0].result, is_duplicate()] == [True, False]


def test_a_handler_sees_the_attempt_limit_and_the_enqueue_time(fake: FakeBroker) -> None:
    start, handler = datetime.now(timezone.utc), Mock(return_value=None)
    Millrace().jobs.enqueue("mail", 1, retry={"attempts": 7})
    fake.run_jobs("mail", handler)
    for job in (handler.call_args.args[0], FakeJob(max_attempts=7)):
        assert job.max_attempts == 7
        assert start <= job.enqueued_at <= datetime.now(timezone.utc)
    jobs = [FakeJob(), FakeJob(attempt=3), FakeJob(last_attempt=True), FakeJob(attempt=2, max_attempts=2)]
    assert [(job.max_attempts, job.last_attempt) for job in jobs] == [
        (3, False),
        (4, False),
        (1, True),
        (2, True),
    ]


def test_at_most_once_overrides_the_attempts_and_stalls(fake: FakeBroker) -> None:
    pay = Millrace().task(name="pay", at_most_once=True)(lambda: None)
    pay.options(retry={"attempts": 5, "jitter": 0}).enqueue()
    assert fake.jobs[0].retry == {"attempts": 1, "stalls": 0, "jitter": 0}


def test_each_run_is_one_attempt(fake: FakeBroker) -> None:
    Millrace().jobs.enqueue("fake", 1, retry={"attempts": 2})
    with pytest.raises(AssertionError, match="no handler"):
        fake.run_jobs()
    handler = Mock(side_effect=[SnoozeError(1), OSError, OSError])
    fake.run_jobs("fake", handler)
    for state in ("waiting", "failed"):
        with pytest.raises(OSError, match=r"^$"):
            fake.run_jobs("fake", handler)
        assert fake.jobs[0].state == state


async def test_serves_an_async_client(fake: FakeBroker, client: AsyncMillrace) -> None:
    async def handle(_: LeasedJob) -> object:
        await asyncio.gather(*(client.counters.increment("a", "b") for _ in range(2)))
        return [(await client.limits.check("api", key)).headers for key in (1, 2)]

    fake.deny("api", 1, retry_after=30)
    await client.outbox(None).jobs.enqueue("mail", 1)
    await fake.run_jobs_async("mail", handle)
    assert (fake.jobs[0].result, len(fake.increments)) == ([{"Retry-After": "30"}, {}], 2)
    fake.allow("api", 1)
    assert await client.limits.check("api", 1)


def test_a_handler_knows_its_last_attempt(fake: FakeBroker) -> None:
    def handler(job: LeasedJob) -> None:
        raise KeyError(job.last_attempt, job.at_most_once)

    Millrace().jobs.enqueue("mail", None, retry={"attempts": 2, "stalls": 0})
    for is_last in (False, True):
        with pytest.raises(KeyError, match=f"{is_last}, {is_last}"):
            fake.run_jobs("mail", handler)


def test_set_keeps_the_settings_that_it_does_not_name() -> None:
    with FakeBroker():
        queues = Millrace().queues
        queues.set("mail", concurrency=2, timeout_ms=9, retry={"attempts": 5, "stalls": 0})
        changed = queues.set("mail", retry={"jitter": 0}, unset=["timeout_ms", "retry.stalls"])
        assert changed.settings == {"concurrency": 2, "retry": {"attempts": 5, "jitter": 0}}
        assert queues.replace("mail").settings == {}
