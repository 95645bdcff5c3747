"""Conversion from plain JSON to the types that a task's hints declare."""

import json
from collections import abc
from dataclasses import fields, is_dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import cache
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin
from uuid import UUID

from typing_extensions import get_type_hints, is_typeddict

CONVERSION_ERRORS = (TypeError, ValueError, ArithmeticError)
_JSON_SCALARS = (str, int, float, bool, NoneType)
_COLLECTIONS: dict[Any, Any] = {
    **dict.fromkeys([list, abc.Sequence, abc.Collection, abc.Iterable], list),
    **dict.fromkeys([set, abc.Set], set),
    frozenset: frozenset,
    tuple: tuple,
}
_hints_of = cache(get_type_hints)


def from_json(hint: Any, value: Any) -> Any:
    """Converts a JSON value, or raises one of `CONVERSION_ERRORS`. With any other hint, it is unchanged."""
    kind, arguments = get_origin(hint) or hint, get_args(hint)
    if value is None or kind in _JSON_SCALARS:
        return value
    if hasattr(hint, "__supertype__"):
        return from_json(hint.__supertype__, value)
    if kind in (Union, UnionType):
        return _from_union(arguments, value)
    if kind is Literal and value not in arguments:
        raise ValueError(f"expected one of {arguments}")
    if kind is UUID:
        return UUID(_expect(str, value))
    if kind in (datetime, date, time):
        return kind.fromisoformat(_expect(str, value).replace("Z", "+00:00"))
    if kind is timedelta:
        return timedelta(seconds=value)
    if hasattr(kind, "model_validate_json"):
        # A strict Pydantic model accepts a string for a date only in JSON mode.
        return kind.model_validate_json(json.dumps(value), by_name=True)
    if kind is Decimal:
        return Decimal(str(value))
    if kind is tuple and arguments and arguments[-1] is not ...:
        return tuple(from_json(*pair) for pair in zip(arguments, _expect(list, value), strict=True))
    if kind in _COLLECTIONS:
        item_hint = arguments[0] if arguments else Any
        return _COLLECTIONS[kind](from_json(item_hint, item) for item in _expect(list, value))
    if kind in (dict, abc.Mapping) and arguments:
        items = _expect(dict, value).items()
        return {
            int(key) if arguments[0] is int else key: from_json(arguments[1], item) for key, item in items
        }
    if is_typeddict(kind):
        return {key: from_json(_hints_of(kind).get(key), item) for key, item in _expect(dict, value).items()}
    if isinstance(kind, type) and is_dataclass(kind):
        names = {field.name for field in fields(kind) if field.init} & _expect(dict, value).keys()
        return kind(**{name: from_json(_hints_of(kind)[name], value[name]) for name in names})
    return kind(value) if isinstance(kind, type) and issubclass(kind, Enum) else value


def _from_union(members: tuple[Any, ...], value: Any) -> Any:
    """Keeps a value whose JSON type is a member. Otherwise, converts it to the first member that fits."""
    others = [member for member in members if member not in _JSON_SCALARS]
    if not others or type(value) in members or (type(value) is int and float in members):
        return value
    for member in others[:-1]:
        try:
            return from_json(member, value)
        except CONVERSION_ERRORS:
            continue
    return from_json(others[-1], value)


def _expect(kind: type, value: Any) -> Any:
    if not isinstance(value, kind):
        raise TypeError(f"expected a {kind.__name__}, got {type(value).__name__}")
    return value
