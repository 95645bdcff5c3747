import asyncio
import json
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest
from fake_broker import FakeBroker

from millrace import AsyncMillrace, InvalidRequestError, Millrace, PayloadTooLargeError


def test_the_outbox_inserts_one_row_per_call() -> None:
    client, connection = Millrace(), Mock(["cursor"])
    outbox = client.outbox(connection)
    task = client.task(name="mail")(lambda to: None).options(ordering_key=7)
    task.enqueue_in(connection, "%s")
    outbox.counters.increment("usage", 7, 2**60)
    outbox.records.publish("orders", [1], key=b"a")
    id = outbox.webhooks.send(7, "paid", None).id
    rows: list[Any] = [list(call.args[1]) for call in connection.cursor().execute.call_args_list]
    for row in rows:
        row[2] = json.loads(row[2])
        row[2].pop("traceparent", None)
    assert rows == [
        ["job", "default", {"payload": {"to": "%s"}, "name": "mail"}, "7"],
        ["counter", "usage", {"name": "7", "by": str(2**60)}, None],
        ["record", "orders", {"value": "[1]", "key": {"base64": "YQ=="}}, None],
        ["webhook", "webhook-events", {"tenant": "7", "type": "paid", "payload": None, "id": id}, None],
    ]
    with pytest.raises(TypeError, match="ordering_key"):
        task.enqueue("ann")


def test_the_outbox_repeats_a_statement_once_if_it_inserted_no_row() -> None:
    cursor = Mock(["execute", "fetchone"], execute=Mock(return_value=None))
    cursor.fetchone.side_effect = [None, (True,), None, None]
    outbox = Millrace().outbox(cursor)
    outbox.jobs.enqueue("mail", 1)
    with pytest.raises(InvalidRequestError, match="not in a transaction"):
        outbox.jobs.enqueue("mail", 1)
    with pytest.raises(PayloadTooLargeError):
        outbox.records.publish("orders", "€" * 137_000)
    assert [call.args[0].split()[2] for call in cursor.execute.mock_calls] == ["millrace.outbox"] * 4


async def test_the_outbox_rejects_what_would_bypass_the_transaction(client: AsyncMillrace) -> None:
    written = AsyncMock()

    class Connection:
        async def execute(self, *arguments: object) -> object:
            return await written(*arguments)

    class Pool(Connection):
        acquire = None

    await client.outbox(Connection()).jobs.enqueue("mail", 1)
    written.assert_awaited_once()
    written.return_value.fetchone.return_value = None
    with pytest.raises(InvalidRequestError, match="not in a transaction"):
        await client.outbox(Connection()).jobs.enqueue("mail", 1)
    for wrong in (None, Pool(), Mock(["cursor"])):
        with pytest.raises(TypeError):
            client.outbox(wrong)
    with pytest.raises(TypeError, match="use AsyncMillrace"):
        Millrace().outbox(Connection())


async def test_increments_with_keys_share_no_request_and_keep_their_fence(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    broker.always["addToCounters"] = {"value": "1"}
    await asyncio.gather(*(client.counters.increment("a", "b", idempotency_key=key) for key in (0, 1)))
    async with client.locks.acquire("a") as lock:
        await client.counters.fenced_by(lock).increment("a", "b", idempotency_key=0)
    first, second, fenced = (each.request.headers for each in broker.received["addToCounters"])
    assert fenced["idempotency-key"] == first["idempotency-key"] != second["idempotency-key"]
    assert fenced["fence-token"] == "7"


async def test_a_dry_run_returns_its_first_selection(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.once["changeJobs"] = [
        {"changed": 500, "skipped": 0, "next": "1-2", "selection": "2-10"},
        {"changed": 3, "skipped": 0, "next": None, "selection": "3-20"},
        {"changed": 3, "skipped": 0, "next": None},
    ]
    assert (await client.jobs.delete_many("mail", all=True, dry_run=True)).selection == "2-10"
    assert (await client.jobs.delete_many("mail", selection="2-10")).selection is None


async def test_a_bulk_action_follows_its_cursor(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.once["changeJobs"] = [
        {"changed": 500, "skipped": 1, "next": "1-2"},
        {"changed": 3, "skipped": 2, "next": None},
    ]
    result = await client.jobs.retry_many("mail", name="a")
    assert vars(result) == {"changed": 503, "skipped": 3, "selection": None}
    first, second = broker.received["changeJobs"]
    assert second.body == first.body | {"cursor": "1-2", "name": "a"}
