"""Runs against the fake. test/sdk/python.test.ts runs it again, against a real broker."""

import os
from collections.abc import Iterator
from contextlib import nullcontext
from datetime import datetime, timezone
from typing import Any
from uuid import UUID

import pytest

from millrace import InvalidRequestError, Millrace, NewJob
from millrace.testing import FakeBroker

URL = os.environ.get("PARITY_BROKER_URL")
VALID: dict[str, dict[str, object]] = {
    "jobs.enqueue": {"queue": "mail", "payload": 1},
    "jobs.enqueue_many": {"queue": "mail", "jobs": [NewJob(1)]},
    "counters.increment": {"namespace": "usage", "name": "ann"},
    "records.publish": {"topic": "orders", "value": 1},
    "webhooks.send": {"tenant": "ann", "type": "paid", "payload": 1},
    "limits.check": {"name": "api"},
}
YEAR = 366 * 86_400
PAST = datetime(2020, 1, 1, microsecond=1, tzinfo=timezone.utc)
# A call, an argument, its accepted values and its rejected values.
ARGUMENTS: list[tuple[str, str, list[object], list[object]]] = [
    ("jobs.enqueue", "queue", [], ["", "a b", 1]),
    ("jobs.enqueue", "payload", [None], [object(), "x" * (2**26 - 1)]),
    ("jobs.enqueue", "priority", [255, -255], [256, -256, 1.5, "1", True]),
    ("jobs.enqueue", "delay", [YEAR, -1, -0.5, 0.0001, PAST], [YEAR + 1, PAST.replace(tzinfo=None), "5s"]),
    (
        "jobs.enqueue",
        "run_at",
        [PAST, PAST.replace(year=1)],
        [PAST.replace(year=9999), PAST.replace(tzinfo=None), 5],
    ),
    ("jobs.enqueue", "timeout", [0.001, 30 * 86_400], [0, YEAR]),
    ("jobs.enqueue", "name", ["é" * 200], ["", "a\n", "a" * 201, 1]),
    ("jobs.enqueue", "group", [0, UUID(int=1), "😀" * 200], ["", 1.5, True, "a" * 201, "\ud800"]),
    ("jobs.enqueue", "deduplication_id", [0], ["", []]),
    ("jobs.enqueue", "idempotency_key", [0, "é\n" * 300], ["", 1.5]),
    (
        "jobs.enqueue",
        "retry",
        [{"attempts": 100, "jitter": 1}, {"delay_ms": -1, "delay_max_ms": 1000.5}],
        [3, {"attempts": 0}, {"jitter": 2}],
    ),
    ("jobs.enqueue", "depends_on", [[]], ["1", [1], ["#0"], ["unknown"]]),
    ("jobs.enqueue", "debounce", [], [True]),
    ("jobs.enqueue_many", "jobs", [[NewJob(1), NewJob(2, depends_on=["#0"])]], [[1], [NewJob(1)] * 1001]),
    ("counters.increment", "namespace", ["-" * 249], ["a b", ".."]),
    ("counters.increment", "name", [0, "a/b"], ["", "..", "a\0", None]),
    ("counters.increment", "by", [-(2**63), 2.0], [2**63, 0.5, "1", None]),
    ("records.publish", "topic", [], ["a b", ""]),
    ("records.publish", "value", [None, b"\xff", {"json": 1}], [float("nan")]),
    ("records.publish", "key", [0, b"\xff", ""], [{}, 1.5]),
    ("records.publish", "headers", [{"a": None, "b": b""}], [["a"], {"a": {}}]),
    ("webhooks.send", "tenant", [0, -1, "_a", "--a"], ["", ".a", "é", None]),
    ("webhooks.send", "type", [], ["", 1]),
    ("webhooks.send", "id", [0, "~" * 255], ["", "a.b", "a b", "a" * 256]),
    ("limits.check", "name", [], ["a b", "__proto__", None]),
    ("limits.check", "key", [0, "😀" * 256], ["a" * 257, 1.5]),
    ("limits.check", "cost", [0], [-1, 0.5]),
    ("limits.check", "priority", ["low"], [1]),
    ("limits.check", "domain", ["default"], ["a b"]),
]


@pytest.fixture(scope="module")
def client() -> Iterator[Millrace]:
    with nullcontext() if URL else FakeBroker(), Millrace(URL) as client:
        client.queues.set("mail")
        client.limits.set("api", limit=100, window="1m")
        yield client


def call(client: object, name: str, /, **changes: object) -> Any:
    service, method = name.split(".")
    return getattr(getattr(client, service), method)(**VALID[name] | changes)


@pytest.mark.parametrize(("name", "argument", "accepted", "rejected"), ARGUMENTS)
def test_validates(client: Millrace, name: str, argument: str, accepted: Any, rejected: Any) -> None:
    for value in accepted:
        call(client, name, **{argument: value})
    for value in rejected:
        with pytest.raises(InvalidRequestError):
            call(client, name, **{argument: value})
        if name not in ("limits.check", "jobs.enqueue_many") and argument != "idempotency_key":
            with FakeBroker(), pytest.raises(InvalidRequestError):
                call(client.outbox(None), name, **{argument: value})


@pytest.mark.parametrize(
    ("name", "change"),
    [
        ("jobs.enqueue", {"payload": 2}),
        ("jobs.enqueue_many", {"jobs": [NewJob(2)]}),
        ("counters.increment", {"by": 2}),
        ("records.publish", {"value": 2}),
        ("webhooks.send", {"payload": 2}),
    ],
)
def test_a_key_applies_a_call_once(client: Millrace, name: str, change: Any) -> None:
    first = call(client, name, idempotency_key=name)
    assert call(client, name) != first
    assert call(client, name, idempotency_key=name) == first
    with pytest.raises(InvalidRequestError) as raised:
        call(client, name, idempotency_key=name, **change)
    assert raised.value.type == "idempotency-key-reused"


def test_each_counter_starts_at_0_and_has_its_own_keys(client: Millrace) -> None:
    for name in range(20):
        assert client.counters.get("new", name) == 0
        assert client.counters.increment("new", name, name, idempotency_key="a") == name


def test_an_event_id_is_the_default_key(client: Millrace) -> None:
    sent = call(client, "webhooks.send", id="evt_1")
    assert (sent.id, call(client, "webhooks.send", id="evt_1")) == ("evt_1", sent)
    assert call(client, "webhooks.send", idempotency_key="é").id == "msg_a97e8fe81492055c32a91b85d905922b"


def test_a_task_with_a_key_creates_its_queue(client: Millrace) -> None:
    task = client.task(name="first", queue="new")(lambda: None).options(idempotency_key=1)
    assert task.enqueue().id == task.enqueue().id
