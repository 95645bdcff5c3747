"""A value is written and read without a loss, or the call fails."""

import math
import pickle
from collections.abc import Iterator
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import pytest

from millrace import InvalidRequestError, Millrace
from millrace._codec import encode, parse
from millrace.testing import FakeBroker


@pytest.fixture
def broker() -> Iterator[FakeBroker]:
    with FakeBroker() as broker:
        yield broker


@dataclass
class User:
    ids: list[object]


CYCLE: list[object] = []
CYCLE.append(CYCLE)


@pytest.mark.parametrize(
    "value", [math.nan, -math.inf, b"a", object(), len, {(1, 2): 3}, {1: 1, "1": 2}, CYCLE]
)
def test_a_value_without_a_json_form_is_rejected_with_its_path(broker: FakeBroker, value: object) -> None:
    client = Millrace()
    payload = {"user": User([1, 2, value])}
    calls: list[Any] = [
        lambda: client.jobs.enqueue("mail", payload),
        lambda: client.records.publish("orders", payload),
        lambda: client.webhooks.send("acme", "paid", payload),
        lambda: client.schedules.set("daily", pattern="@daily", target={"queue": "mail", "payload": payload}),
    ]
    for call in calls:
        with pytest.raises(InvalidRequestError, match=r"(payload|value)\.user\.ids\[2\]"):
            call()


@pytest.mark.parametrize(
    "number", ["9" * 5000, "1E+400", "9007199254740993.0", "12345678901234567.89"], ids=len
)
def test_a_number_that_a_float_would_round_is_written_back_as_a_number(number: str) -> None:
    text = f'{{"z":[{number},true,1.0,"é"],"1":null}}'.encode()
    value = pickle.loads(pickle.dumps(parse(text)))
    assert value["z"][0] == Decimal(number)
    assert encode(value, "payload", 10_000) == text


def test_other_numbers_and_keys_keep_their_usual_forms() -> None:
    assert {type(each) for each in parse(b"[0.1,1e300,9007199254740994.0,1e99999999999999999999]")} == {float}
    assert encode({1: Decimal("1.10"), 2: 10**5000}, "payload", 10_000) == b'{"1":"1.10","2":1%b}' % (
        b"0" * 5000
    )


def test_a_record_keeps_bytes_and_rejects_text_that_utf8_would_change(broker: FakeBroker) -> None:
    client = Millrace()
    client.records.publish("files", bytearray(b"\xff"))
    assert broker.records[0].value == b"\xff"
    with pytest.raises(InvalidRequestError, match="unpaired surrogate"):
        client.records.publish("files", "\ud800")
