import asyncio
import json
from pathlib import Path

import httpx
from fake_broker import HANG, FakeBroker, problem

from millrace import AsyncMillrace, InvalidRequestError, MillraceError
from millrace._router import Route, partition_of, route_of

VECTORS = json.loads((Path(__file__).parents[3] / "test/sdk/routing-vectors.json").read_bytes())


def test_partitions_are_those_of_the_broker() -> None:
    for vector in VECTORS["vectors"]:
        assert [partition_of(vector["key"], count) for count in VECTORS["counts"]] == vector["partitions"]


def test_a_route_has_the_unescaped_names_in_a_path() -> None:
    assert route_of("/v1/locks/a%2F%C3%A9?token=1") == Route("locks", "a/é")
    assert route_of("/v1/queues/mail/jobs/1") == Route("jobs", "mail")
    assert route_of("/v1/counters/web/a/reset") == Route("counters", "web/a")
    assert route_of("/v1/counters/web?prefix=a") is None


async def test_refreshes_back_off_and_a_verification_expires(
    client: AsyncMillrace, broker: FakeBroker
) -> None:
    leader = {"id": 1, "url": "http://leader", "instance_id": "x"}
    broker.always["getRouting"] = {"brokers": [leader], "services": {"counters": [1]}}
    broker.always["getInstance"] = {"instance_id": "x"}
    for delay in [0.25] * 80 + [70, 0]:
        broker.once["getCounter"] = [
            httpx.Response(200, json={"value": "1"}, headers={"millrace-forwarded": "true"})
        ]
        await client.counters.get("web", "home")
        await asyncio.sleep(delay)
    assert [each.request.url.host for each in broker.received["getCounter"]] == ["a", *["leader"] * 80, "a"]
    assert len(broker.received["getRouting"]) <= 8


async def test_an_invalid_increment_fails_alone(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.once["addToCounters"] = [problem(400, "bad-request"), problem(400, "bad-request"), {"value": "1"}]
    calls = [client.counters.increment("web", name) for name in ("a", "b")]
    invalid, value = await asyncio.gather(*calls, return_exceptions=True)
    assert (type(invalid), value) == (InvalidRequestError, 1)


async def test_closing_fails_sent_and_unsent_checks(client: AsyncMillrace, broker: FakeBroker) -> None:
    broker.always["checkLimits"] = HANG
    checks = []
    for _ in range(6):
        checks.append(asyncio.create_task(client.limits.check("api")))
        await asyncio.sleep(0.01)
    await client.close()
    assert {type(error) for error in await asyncio.gather(*checks, return_exceptions=True)} == {MillraceError}
