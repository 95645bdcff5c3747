from collections.abc import Callable
from typing import Any

import pytest

from millrace import InvalidRequestError, Millrace


@pytest.mark.usefixtures("broker")
@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda jobs: jobs.enqueue("mail", 1, delay="5s"), "number of seconds"),
        (lambda jobs: jobs.find("mail", None), "non-empty string"),
        (lambda jobs: jobs.enqueue_many("mail", [{"to": "ann"}]), "NewJob"),
        (lambda jobs: jobs.get("mail", 17), "17 is not a valid name or ID"),
    ],
)
def test_explains_an_argument_of_the_wrong_type(call: Callable[[Any], object], message: str) -> None:
    with Millrace("http://a") as client, pytest.raises(InvalidRequestError, match=message):
        call(client.jobs)


@pytest.mark.usefixtures("broker")
@pytest.mark.parametrize(
    "call",
    [
        lambda client: client.jobs.enqueue("a", 1, retry={"typo": 1}),
        lambda client: client.jobs.list("a", typo=1),
        lambda client: client.jobs.delete_many("a", typo=1),
        lambda client: client.task(retry={"typo": 1}),
        lambda client: client.limits.set("a", typo=1),
        lambda client: client.queues.set("a", retry={"typo": 1}),
        lambda client: client.schedules.set("a", target={"retry": {"typo": 1}}),
        lambda client: client.webhooks.set("a", typo=1),
        lambda client: client.webhooks.replay("a", typo=1),
        lambda client: client.webhooks.create_portal_link("a", typo=1),
        lambda client: client.locks.elect("a", print, typo=1),
    ],
)
def test_rejects_an_unknown_option(call: Callable[[Any], object]) -> None:
    with Millrace("http://a") as client, pytest.raises(TypeError, match="typo"):
        call(client)


@pytest.mark.parametrize("missing", [None, ""])
@pytest.mark.parametrize(
    "call",
    [
        lambda client, missing: client.webhooks.list(tenant=missing),
        lambda client, missing: client.webhooks.replay("a", status="failed", topic=missing),
        lambda client, missing: client.webhooks.revoke_portal_links("acme", missing),
        lambda client, missing: client.counters.list("a", prefix=missing),
        lambda client, missing: client.schedules.runs(missing),
        lambda client, missing: client.jobs.list("a", search=missing),
        lambda client, missing: client.jobs.delete_many("a", search=missing),
    ],
)
def test_rejects_a_filter_without_a_value(call: Callable[[Any, object], object], missing: object) -> None:
    with pytest.raises(InvalidRequestError, match=r"pass a value|not a valid name"):
        call(Millrace("http://a"), missing)
