import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress
from datetime import timedelta
from typing import Any

import httpx
import pytest
from fake_broker import HANG, FakeBroker, problem

from millrace import AsyncMillrace, InvalidRequestError, LeasedJob, Millrace, NonRetryableError, current_job
from millrace._task_workers import task_workers
from millrace._tasks import declared_tasks


@pytest.fixture(autouse=True)
def _has_queue(broker: FakeBroker) -> None:
    declared_tasks.clear()
    broker.always["getQueue"] = {"name": "default"}


class TwoQueues:
    """The queues `a` and `b`, each with a fake broker and a task that takes one second."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.a, self.b = FakeBroker(), FakeBroker()
        self.running = self.running_max = 0
        self.started_at: dict[str, float] = {}
        for name in "ab":
            getattr(self, name).always["getQueue"] = {"name": name}
            AsyncMillrace("http://a", routing=False).task(name="work", queue=name)(self.work)
        monkeypatch.setattr(httpx, "AsyncHTTPTransport", lambda **_: httpx.MockTransport(self.respond))

    async def respond(self, request: httpx.Request) -> httpx.Response:
        broker = self.a if "/queues/a" in request.url.path else self.b
        return await broker.handle_async_request(request)

    async def work(self) -> None:
        self.started_at[current_job().id] = time.monotonic()
        self.running += 1
        self.running_max = max(self.running_max, self.running)
        await asyncio.sleep(1)
        self.running -= 1

    def add(self, queue: str, count: int) -> None:
        for number in range(count):
            getattr(self, queue).add(f"{queue}{number}", "work")

    @asynccontextmanager
    async def workers(self, concurrency: int) -> AsyncIterator[None]:
        first, second = task_workers(
            declared_tasks, [task.queue for task in declared_tasks], {"concurrency": concurrency}
        )
        async with first, second:
            yield


@pytest.fixture
def queues(broker: FakeBroker, monkeypatch: pytest.MonkeyPatch) -> TwoQueues:
    return TwoQueues(monkeypatch)


@pytest.mark.parametrize("concurrency", [1, 3])
async def test_busy_queues_take_turns_within_one_concurrency(queues: TwoQueues, concurrency: int) -> None:
    queues.add("a", 6)
    queues.add("b", 6)
    async with queues.workers(concurrency):
        await asyncio.sleep(12 / concurrency + 0.5)
    assert (queues.running_max, len(queues.started_at)) == (concurrency, 12)
    assert max(queues.started_at["a0"], queues.started_at["b0"]) < 1.5


async def test_an_idle_queue_holds_no_slot_and_is_not_starved(queues: TwoQueues) -> None:
    queues.add("b", 30)
    async with queues.workers(3):
        await asyncio.sleep(3.5)
        assert len(queues.started_at) == 12
        queues.add("a", 1)
        await asyncio.sleep(2)
    assert "a0" in queues.started_at


async def test_an_unavailable_queue_does_not_block_the_others(queues: TwoQueues) -> None:
    queues.a.always["takeJobs"] = HANG
    queues.add("b", 5)
    async with queues.workers(1):
        await asyncio.sleep(11)
    assert len(queues.b.outcomes) == 5


async def test_a_job_is_leased_only_for_a_free_slot(queues: TwoQueues) -> None:
    async with queues.workers(1):
        await asyncio.sleep(20)
        assert [each.body["max_jobs"] for each in queues.a.received["takeJobs"]] == [1, 0, 0, 0]
        queues.add("a", 1)
        queues.add("b", 1)
        await asyncio.sleep(10)
    outcomes = queues.a.outcomes | queues.b.outcomes
    assert [outcome["action"] for outcome in outcomes.values()] == ["complete", "complete"]


async def test_a_full_worker_holds_no_poll(queues: TwoQueues) -> None:
    queues.add("b", 1)
    async with queues.workers(1):
        await asyncio.sleep(0.5)
        assert (queues.running, queues.a.poll_count, queues.b.poll_count) == (1, 0, 0)
        await asyncio.sleep(1)
        assert (queues.running, queues.a.poll_count, queues.b.poll_count) == (0, 1, 1)


async def test_a_deleted_queue_is_awaited_while_the_others_run(
    queues: TwoQueues, caplog: pytest.LogCaptureFixture
) -> None:
    queues.add("a", 1)
    async with queues.workers(1):
        await asyncio.sleep(0.5)
        queues.a.always |= dict.fromkeys(["takeJobs", "reportJobs"], problem(404, "queue-not-found"))
        queues.add("b", 3)
        await asyncio.sleep(10)
        assert (len(queues.b.outcomes), caplog.text.count("queue a does not exist")) == (3, 1)
        assert len(queues.a.received["takeJobs"]) < 20
        queues.a.always.clear()
        queues.a.add("again", "work")
        await asyncio.sleep(3)
    assert queues.a.outcomes["again"]["action"] == "complete"


async def idle(days: int = 0) -> None: ...


async def test_seventy_tasks_of_several_clients_share_one_long_poll(broker: FakeBroker) -> None:
    clients = [AsyncMillrace("http://a"), AsyncMillrace("http://a")]
    tasks = [clients[number % 2].task(name=f"task{number}")(idle) for number in range(70)]
    [worker] = task_workers(tasks, ["default"], {})
    async with worker:
        await asyncio.sleep(1)
        assert [each.body["names"] for each in broker.received["takeJobs"]] == [[task.name for task in tasks]]


def test_ambiguous_names_are_rejected(client: AsyncMillrace) -> None:
    with pytest.raises(TypeError, match="pass name="):
        client.task(lambda: None)
    task = client.task(idle)
    client.task(name=task.name)(asyncio.sleep)
    with pytest.raises(InvalidRequestError, match=r"two tasks .* test_task_workers\.idle"):
        client.task_worker()
    task.schedule("clean", "@daily")
    task.schedule("clean", "@hourly")
    with pytest.raises(InvalidRequestError, match="two schedules"):
        task_workers([task], ["default"], {})


class Crontab:
    def __repr__(self) -> str:
        return "<crontab>"


@pytest.mark.parametrize(
    ("name", "entry", "fix"),
    [
        ("clean", {"pattern": 30.0}, r"replace 30.0 with timedelta\(seconds=30\)$"),
        ("clean", {"pattern": Crontab()}, "replace <crontab> with a cron string"),
        ("clean", {"schedule": "@daily"}, "replace the key 'schedule' with 'pattern'$"),
        ("clean", {}, "set 'pattern'"),
        ("clean up", {"pattern": "@daily"}, "rename it, for example to 'clean-up'"),
        (".clean", {"schedule": 30}, "rename .* 'clean' .*; replace the key .*; replace 30 "),
    ],
)
async def test_explains_a_celery_beat_entry(client: AsyncMillrace, name: str, entry: Any, fix: str) -> None:
    with pytest.raises(InvalidRequestError, match=f"invalid schedule '{name}': {fix}"):
        client.task(idle).schedule(name, **entry)


async def test_a_worker_saves_only_changed_schedules(client: AsyncMillrace, broker: FakeBroker) -> None:
    task = client.task(retry={"delay_ms": timedelta(seconds=2)}, timeout=timedelta(minutes=1))(idle)
    task.schedule("clean", timedelta(days=30), {"days": 7})
    job = {"name": task.name, "payload": {"days": 7}, "retry": {"delay_ms": 2000}, "timeout_ms": 60_000}
    saved = {"pattern": "@every 2592000s", "target": {"queue": "default", "priority": 0, **job}}
    broker.always["patchSchedule"] = saved
    for _ in range(2):
        async with client.task_worker():
            await asyncio.sleep(1)
        broker.always["getSchedule"] = {**saved, "zone": "Asia/Tokyo"}  # An operator has added a setting.
    assert [each.body for each in broker.received["patchSchedule"]] == [saved]


@pytest.mark.parametrize("is_async_hook", [False, True])
@pytest.mark.parametrize(
    ("behaviour", "error_type"),
    [("before", "OSError"), ("after", None), ("swallow", "KeyError"), ("replace", "NonRetryableError")],
)
def test_a_hook_cannot_change_whether_a_task_succeeded(
    broker: FakeBroker, is_async_hook: bool, behaviour: str, error_type: str | None
) -> None:
    def enter() -> None:
        worker.stop()
        if behaviour == "before":
            raise OSError

    def leave() -> None:
        if behaviour != "swallow":
            raise NonRetryableError

    def hook(_: LeasedJob) -> Iterator[None]:
        enter()
        with suppress(KeyError):
            yield
        leave()

    async def async_hook(_: LeasedJob) -> AsyncIterator[None]:
        enter()
        with suppress(KeyError):
            yield
        leave()

    client = Millrace("http://a")
    selected: Any = async_hook if is_async_hook else hook
    client.around_task(selected)
    client.task(name="work")(lambda: {"after": 7}[behaviour])
    broker.add("a", "work")
    worker = client.task_worker()
    worker.run()
    outcome = broker.outcomes["a"]
    assert (outcome.get("error_type"), outcome.get("result")) == (error_type, None if error_type else 7)
