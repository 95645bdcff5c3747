"""A task receives the value that was enqueued, or the enqueue fails."""

import asyncio
from collections import Counter, OrderedDict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum, IntEnum
from itertools import count
from typing import TYPE_CHECKING, Any, Literal, NamedTuple, NewType, TypedDict
from uuid import UUID
from zoneinfo import ZoneInfo

import fake_broker
import pytest
from pydantic import BaseModel, Field, PrivateAttr, SecretStr, field_validator
from typing_extensions import TypeAliasType

from millrace import AsyncMillrace, InvalidRequestError, JobFailedError, Millrace, Task, current_job
from millrace.testing import FakeBroker

if TYPE_CHECKING:
    from fractions import Fraction

ID = UUID(int=7)
NO_HINT = object()
UserId = NewType("UserId", int)
Ids = TypeAliasType("Ids", list[UUID])


@dataclass
class Charge:
    amount: Decimal


@dataclass
class Refund:
    amount: Decimal
    reason: str


@dataclass
class Payout:
    amount: Decimal


class LateCharge(Charge): ...


@dataclass
class Derived:
    net: int
    gross: int = field(init=False)

    def __post_init__(self) -> None:
        self.gross = 2 * self.net


@dataclass
class Numbered:
    number: int = field(init=False, compare=False, default_factory=count().__next__)


@dataclass
class PartlyResolved:
    id: UUID
    share: "Fraction | None" = None


class Colour(Enum):
    RED = "red"


class Level(IntEnum):
    HIGH = 2


class Markup(str): ...


class Form(dict[str, Any]):
    """Like Django's `QueryDict`, stores a list for each key, and shows only its last item."""

    def items(self) -> Any:
        return [(key, values[-1]) for key, values in super().items()]


class Point(NamedTuple):
    x: Decimal


class Corner(Point): ...


class Size(NamedTuple):
    x: Decimal


class Invoice(str, Enum):
    OPEN = "open"


class Ticket(str, Enum):
    OPEN = "open"


class Risk(IntEnum):
    LOW = 2


class Row(TypedDict):
    id: UUID


class User(BaseModel):
    name: str = Field(alias="Name")
    extra: Any = None


class Admin(User):
    level: int = 1


class Doubled(BaseModel):
    size: int

    @field_validator("size")
    @classmethod
    def double(cls, size: int) -> int:
        return 2 * size


class Hidden(BaseModel):
    secret: SecretStr | None = None
    note: str = Field("", exclude=True)


class Private(BaseModel):
    _number: int = PrivateAttr(default_factory=count().__next__)


def task_for(hint: object, result: object = None) -> tuple[Task[..., Any], list[object]]:
    received: list[object] = []

    def function(value: Any) -> Any:
        received.append(value)
        return result

    function.__annotations__ = {} if hint is NO_HINT else {"value": hint, "return": hint}
    return CLIENT.task(name="values")(function), received


CLIENT = Millrace()
UNCHANGED = [
    (Charge | Refund, Refund(Decimal("25.00"), "damaged")),
    (Refund | Charge, Charge(Decimal(1))),
    (list[Charge] | list[Refund], [Refund(Decimal(1), "")]),
    (dict[str, Charge | Refund | None], {"a": Refund(Decimal(1), ""), "b": None}),
    (User | Admin, Admin(Name="ann")),
    (datetime | date, date(2027, 1, 1)),
    (datetime, datetime(2027, 1, 1, 2, 3, 4, 5)),
    (datetime, datetime(2027, 1, 1, tzinfo=timezone(timedelta(hours=2)))),
    (Decimal, Decimal("NaN")),
    (float, 1),
    (int, True),
    (int | bool, True),
    (Literal["a", 1], 1),
    (Literal["a", Colour.RED], Colour.RED),
    (tuple[int] | tuple[int, UUID], (1, ID)),
    (list[UUID] | list[str], [ID]),
    (NO_HINT, {"a": [2**80, 1.0, False, None]}),
    (tuple[int, UUID], (1, ID)),
    (frozenset[tuple[int, ...]], frozenset([(1,)])),
    (dict[UserId, Colour], {1: Colour.RED}),
    (dict[Level, int], {Level.HIGH: 1}),
    (Ids, [ID]),
    (Point, Point(Decimal(1))),
    (Row, {"id": ID}),
    (Derived, Derived(1)),
    (PartlyResolved, PartlyResolved(ID)),
    ("Fraction | int", 1),
]
REPEATED_HOUR = datetime(2027, 10, 31, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin"))
CONVERTED = [
    (Sequence[int], (1, 2), [1, 2]),
    (list[int], (1, 2), [1, 2]),
    (Iterable[int], {1}, [1]),
    (frozenset[int], {1}, frozenset([1])),
    (int, Level.HIGH, 2),
    (NO_HINT, Markup("a"), "a"),
    (NO_HINT, OrderedDict(a=1), {"a": 1}),
    (UUID, str(ID), ID),
    (Decimal, 3, Decimal(3)),
    (Charge, {"amount": "1"}, Charge(Decimal(1))),
    (User, {"name": "ann"}, User(Name="ann")),
    (dict[str, int], {Ticket.OPEN: 1}, {"open": 1}),
    (dict[Ticket, int], {"open": 1}, {Ticket.OPEN: 1}),
    (datetime, REPEATED_HOUR, datetime(2027, 10, 31, 2, 30, tzinfo=timezone(timedelta(hours=1)))),
]
CHANGED = [
    (Charge | Payout, Payout(Decimal(1))),
    (Charge, Refund(Decimal(1), "")),
    (Charge, LateCharge(Decimal(1))),
    (Charge, {"amount": "1", "reason": ""}),
    (Charge | dict[str, str], {"amount": "1"}),
    (Decimal | str, Decimal(1)),
    (list[UUID] | list[str], [str(ID)]),
    (list[UUID] | list[Any], [str(ID)]),
    (dict[str, Decimal] | dict[str, str], {"postcode": "10115"}),
    (dict[str, Any], Form(tags=["a", "b"])),
    (int | Level, Level.HIGH),
    (list[int] | tuple[int], (1,)),
    (date, datetime(2027, 1, 1)),
    (datetime, date(2027, 1, 1)),
    (timedelta, timedelta(days=999_999, microseconds=1)),
    (float, Decimal(1)),
    (str, ID),
    (set[int], [1, 1]),
    (Counter[str], Counter("a")),
    (dict[str, int], {1: 1}),
    (dict[bool, int], {True: 1}),
    (Numbered, Numbered()),
    (User, Admin(Name="ann")),
    (User, User(Name="ann", extra=(1,))),
    (User, User(Name="ann", extra=float("nan"))),
    (Doubled, Doubled(size=1)),
    (Hidden, Hidden(secret=SecretStr("hunter2"), note="")),
    (Hidden, Hidden(note="hunter2")),
    (Private, Private()),
    ("Fraction", Decimal(1)),
    (Point, Size(Decimal(1))),
    (Point, Corner(Decimal(1))),
    (Invoice, Ticket.OPEN),
    (Level, Risk.LOW),
    (dict[Invoice | Ticket, int], {Ticket.OPEN: 1}),
    (time, time(9, tzinfo=ZoneInfo("Europe/Berlin"))),
    (User, {"name": "ann", "level": 9}),
]
NOT_PLAIN = [
    ID,
    Decimal(1),
    (1,),
    {1},
    {1: 1},
    {Ticket.OPEN: 1},
    Colour.RED,
    Level.HIGH,
    Charge(Decimal(1)),
    [{"at": date.min}],
]


@pytest.mark.parametrize(("hint", "sent", "expected"), [(*each, each[1]) for each in UNCHANGED] + CONVERTED)
def test_arguments_and_results_keep_their_value(hint: object, sent: object, expected: object) -> None:
    task, received = task_for(hint, sent)
    with FakeBroker() as broker:
        job = task.enqueue(sent)
        broker.run_jobs()
        assert repr([*received, job.result()]) == repr([expected, expected])


@pytest.mark.parametrize(
    ("hint", "sent"),
    [*CHANGED, (float, float("nan")), *((hint, each) for hint in (NO_HINT, Any) for each in NOT_PLAIN)],
)
def test_every_way_to_enqueue_rejects_an_argument_that_would_change(hint: object, sent: object) -> None:
    task, _ = task_for(hint)
    with FakeBroker():
        for enqueue in (
            task.enqueue,
            task.enqueue_on_commit,
            task.new_job,
            lambda value: task.enqueue_in(None, value),
            lambda value: task.schedule("daily", "@daily", {"value": value}),
        ):
            with pytest.raises(InvalidRequestError, match=r"argument value|as JSON") as caught:
                enqueue(sent)
            assert "hunter2" not in str(caught.value)


def test_a_union_selects_the_same_member_whatever_the_order_of_a_set() -> None:
    @dataclass
    class Sale:
        items: set[str]
        currency: str = "EUR"

    @dataclass
    class Return:
        items: set[str]

    task, _ = task_for(Sale | Return)
    # The hash seed of the enqueuing process decides the order.
    for items in (["tea", "cake"], ["cake", "tea"]):
        assert task._arguments({"value": {"items": items}}).arguments["value"] == Return({"tea", "cake"})


def test_the_error_names_the_part_that_would_change() -> None:
    @CLIENT.task(name="rest")
    def rest(*ids: UUID, **more: object) -> None: ...

    with pytest.raises(InvalidRequestError, match=r"argument more\['a'\]\[0\] would arrive as str, not UUID"):
        rest.new_job(ID, a=[ID])


@pytest.mark.parametrize(
    ("hint", "result"),
    [(Charge | Payout, Payout(Decimal(1))), (str, "x" * 2**26)],
    ids=["changed", "large"],
)
def test_a_dropped_result_is_an_error_for_every_reader(hint: object, result: object) -> None:
    @CLIENT.task(name="next")
    def read() -> object:
        return current_job().dependency_results()

    with FakeBroker() as broker:
        job = task_for(hint, result)[0].enqueue(None)
        read.options(depends_on=[job]).enqueue()
        with pytest.raises(JobFailedError, match="has no result"):
            broker.run_jobs()
        with pytest.raises(JobFailedError, match="has no result"):
            job.result()
        for stored in (CLIENT.jobs.get("default", job.id), broker.jobs[0]):
            assert "state='completed'" in repr(stored)
            with pytest.raises(JobFailedError, match="has no result"):
                _ = stored.result


def test_a_result_without_a_hint_is_plain_json() -> None:
    with FakeBroker() as broker:
        job = task_for(dict[str, Any], {"ids": (ID,)})[0].enqueue({})
        broker.run_jobs()
        assert job.result() == {"ids": [str(ID)]}


async def test_a_worker_runs_a_task_with_a_hint_that_only_type_checkers_import(
    client: AsyncMillrace, broker: fake_broker.FakeBroker
) -> None:
    @client.task(name="split")
    async def split(id: "UUID", entry: Charge | Refund, share: "Fraction | None" = None) -> str:
        return f"{id.int} {type(entry).__name__}"

    broker.always["getQueue"] = {"name": "default"}
    broker.add("a", "split", {"id": str(ID), "entry": {"amount": 1, "reason": "", "added_later": 1}})
    async with client.task_worker():
        await asyncio.sleep(1)
    assert broker.outcomes["a"]["result"] == "7 Refund"
