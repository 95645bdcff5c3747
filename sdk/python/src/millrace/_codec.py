"""Conversion between Python values and the JSON of the HTTP API."""

import json
import math
import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import fields, is_dataclass
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from types import UnionType
from typing import Any, TypeVar, get_args, get_origin
from uuid import UUID

from .errors import InvalidRequestError, PayloadTooLargeError
from .settings import Duration

# No broker accepts a larger payload or result. Each enforces its own `service.value.bytes.max`.
JOB_VALUE_BYTES_MAX = 64 * 1024 * 1024
BODY_BYTES_MAX = 1024 * 1024

T = TypeVar("T")
JsonObject = dict[str, Any]


class Unstorable:
    """Replaces a task's result that its reader would not receive unchanged, so that the worker drops it."""

    def __init__(self, reason: str) -> None:
        self.reason = reason


class _Number(Decimal):
    """A JSON number that an int or a float cannot hold. Unlike another Decimal, it is written as a number."""


def encode(value: object, role: str, bytes_max: int = JOB_VALUE_BYTES_MAX + BODY_BYTES_MAX) -> bytes:
    """Serializes a value as JSON. `role` names the value in errors."""
    try:
        text = _ENCODER.encode(value)
        if _CONVERTED_KEY.search(text):
            json.loads(text, object_pairs_hook=_distinct)
    except (TypeError, ValueError, RecursionError):
        try:
            text = _write(value, role.split()[-1], frozenset())
        except (ValueError, RecursionError) as error:
            raise InvalidRequestError(f"the {role} cannot be serialized as JSON: {error}") from error
    # A lone surrogate has no UTF-8 form. Python's escape for it is also valid JSON.
    data = text.encode(errors="backslashreplace")
    if len(data) > bytes_max:
        detail = f"the {role} has {len(data)} bytes as JSON, but the limit is {bytes_max} bytes"
        raise PayloadTooLargeError(detail, 413, "payload-too-large")
    return data


def _write(value: Any, path: str, parents: frozenset[int]) -> str:
    """Serializes what `_ENCODER` cannot, or raises `ValueError` with the path of the faulty part."""
    if id(value) in parents:
        raise ValueError(f"{path} is a circular reference")
    if isinstance(value, list | tuple):
        parents |= {id(value)}
        return f"[{','.join(_write(item, f'{path}[{index}]', parents) for index, item in enumerate(value))}]"
    try:
        if type(value) in (int, _Number):
            return str(Decimal(value))
        if isinstance(value, str | int | float | None):
            return _ENCODER.encode(value)
        if isinstance(value, dict):
            members = _distinct(
                [(_ENCODER.encode({key: 0})[1:-2], (f"{path}.{key}", value[key])) for key in value]
            )
        else:
            members = {"": (path, _plain(value))}
    except (TypeError, ValueError) as error:
        raise ValueError(f"{path}: {error}") from error
    text = ",".join(name + _write(item, at, parents | {id(value)}) for name, (at, item) in members.items())
    return f"{{{text}}}" if isinstance(value, dict) else text


def _distinct(pairs: list[tuple[str, T]]) -> dict[str, T]:
    if len(members := dict(pairs)) < len(pairs):
        raise ValueError("two of its keys have the same text")
    return members


def json_copy(value: object, role: str) -> Any:
    """Returns a payload or result as plain JSON values, which later changes to the original do not affect."""
    return parse(encode(value, role, JOB_VALUE_BYTES_MAX))


def _plain(value: Any) -> object:
    """Returns a form that other languages can read. `from_json` converts it back."""
    if isinstance(value, UUID | Decimal) and type(value) is not _Number:
        return str(value)
    if isinstance(value, date | time):
        return value.isoformat()
    if isinstance(value, timedelta):
        return value.total_seconds()
    if hasattr(type(value), "model_dump"):
        # A Pydantic field can have one alias for writing and another for reading, so names are safer.
        return value.model_dump(mode="json", by_alias=False, round_trip=True)
    if isinstance(value, Enum):
        return value.value
    if isinstance(value, set | frozenset):
        return list(value)
    if is_dataclass(value) and not isinstance(value, type):
        return {field.name: getattr(value, field.name) for field in fields(value)}
    raise TypeError(value.reason if type(value) is Unstorable else f"{type(value).__name__} has no JSON form")


def parse(data: bytes) -> Any:
    return _DECODER.decode(data.decode())


def _parse_integer(digits: str) -> int | Decimal:
    try:
        return int(digits)
    except ValueError:
        # Python limits an int to 4,300 digits. One such payload must not fail a whole batch of jobs.
        return _Number(digits)


def _parse_float(text: str) -> float | Decimal:
    """Returns a float, unless that would overflow or change digits before the decimal point."""
    value = float(text)
    if abs(value) >= 2**53 and (math.isinf(value) or "e" not in text.lower()):
        with suppress(ArithmeticError):  # The exponent of a Decimal has a limit too.
            return value if Decimal(text) == Decimal(value) else _Number(text)
    return value


_DECODER = json.JSONDecoder(parse_int=_parse_integer, parse_float=_parse_float)
_ENCODER = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":"), default=_plain)
# A key such as 1 becomes "1", and so may replace another key.
_CONVERTED_KEY = re.compile(r'"(?:[-\d][-+.\de]*|true|false|null)":')


def decode(model: type[T], body: JsonObject) -> T:
    """Builds a dataclass from a response. Unknown fields are ignored, and absent ones become None.

    A field named `settings` collects the top-level fields that its TypedDict declares.
    """
    assert is_dataclass(model)
    values = {}
    for field in fields(model):
        if field.name == "settings":
            values[field.name] = {name: body[name] for name in field.type.__annotations__ if name in body}
        else:
            values[field.name] = _convert(field.type, body.get(field.name))
    return model(**values)


def _convert(annotation: Any, value: Any) -> Any:
    if value is None or type(value) is annotation:
        return value
    if get_origin(annotation) is UnionType:
        return _convert(get_args(annotation)[0], value)
    if get_origin(annotation) is list:
        return [_convert(get_args(annotation)[0], item) for item in value]
    if annotation is datetime:
        return datetime.fromisoformat(value.replace("Z", "+00:00"))
    if annotation is int:
        return int(value)  # The broker sends 64-bit counter values as strings.
    if isinstance(annotation, type) and is_dataclass(annotation):
        return decode(annotation, value)
    return value


def present(**values: object) -> JsonObject:
    """Returns the arguments that are not None."""
    return {name: value for name, value in values.items() if value is not None}


OMITTED: Any = ...
"""The default of a filter. None cannot be the default, because it is what a failed lookup returns."""


def scope(**filters: object) -> JsonObject:
    """Returns the filters that were passed. One without a value is an error, because it would select all."""
    for name, value in filters.items():
        # An empty name or error type selects the jobs without one.
        if value is None or (value == "" and name not in ("name", "error_type")):
            raise InvalidRequestError(
                f"the filter {name} is {value!r}: pass a value, or omit it to select all"
            )
    return {name: value for name, value in filters.items() if value is not OMITTED}


def as_text(key: object) -> Any:
    """Converts a `Key` to its text. Other values are left for validation to reject."""
    key = key.value if isinstance(key, Enum) else key
    return str(key) if isinstance(key, int | UUID) and not isinstance(key, bool) else key


def seconds(duration: Duration | None) -> float:
    """Converts a duration. None means no limit."""
    if duration is None:
        return math.inf
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


class FromSeconds(int):
    """The milliseconds of an option that the caller gave in seconds. An error must use that name and unit."""


def milliseconds(duration: Duration) -> int:
    """Rounds up, as all SDKs do. Less than a microsecond counts as a floating-point error."""
    try:
        return FromSeconds(math.ceil(round(seconds(duration) * 1000, 3)))
    except (TypeError, ValueError, OverflowError):
        detail = f"a duration must be a timedelta or a finite number of seconds; got {duration!r}"
        raise InvalidRequestError(detail) from None


def settings_body(value: object, name: str = "") -> Any:
    """Converts each `timedelta` in settings to the unit of its field, and keys and times to text.

    Rounds milliseconds up, and a negative delay to 0, because applications compute both.
    """
    if name == "payload":
        return value
    if isinstance(value, Mapping):
        return {key: settings_body(item, "" if name == "shares" else key) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [settings_body(item, name) for item in value]
    if isinstance(value, int | float | timedelta) and type(value) is not bool and str(name).endswith("_ms"):
        whole = int(milliseconds(value if isinstance(value, timedelta) else value / 1000))
        return max(whole, 0) if name == "delay_ms" else whole
    if isinstance(value, timedelta):
        return f"{milliseconds(value)}ms"
    if isinstance(value, datetime):
        return value.astimezone(timezone.utc).isoformat(timespec="milliseconds")
    return as_text(value) if name in ("key", "group", "tenant") else value
