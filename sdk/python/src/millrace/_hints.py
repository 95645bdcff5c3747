"""Conversion from plain JSON to the types that a task's hints declare, and the check that nothing changed."""

import inspect
import sys
from collections import abc
from contextlib import suppress
from dataclasses import fields, is_dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from types import NoneType, SimpleNamespace, UnionType
from typing import Any, Literal, Union, get_args, get_origin
from uuid import UUID
from weakref import WeakKeyDictionary

from typing_extensions import Format, get_annotations, get_type_hints, is_typeddict

from ._codec import encode, json_copy

CONVERSION_ERRORS = (TypeError, ValueError, ArithmeticError)
_JSON_SCALARS = (str, int, float, bool, NoneType)
_COLLECTIONS: dict[Any, Any] = {
    **dict.fromkeys([list, abc.Sequence, abc.Collection, abc.Iterable], list),
    **dict.fromkeys([set, abc.Set], set),
    frozenset: frozenset,
    tuple: tuple,
}
_resolved: WeakKeyDictionary[object, dict[str, Any]] = WeakKeyDictionary()


class _Unresolved:
    """Replaces a hint that cannot be evaluated, such as one that is imported under `TYPE_CHECKING`."""


def hints_of(owner: Any) -> dict[str, Any]:
    """Returns the hints of a function or class. A failure is not cached: a class may be defined later."""
    with suppress(Exception):
        return _resolved[owner] if owner in _resolved else _resolved.setdefault(owner, get_type_hints(owner))
    hints: dict[str, Any] = {}
    for each in reversed(getattr(owner, "__mro__", [inspect.unwrap(owner)])):
        module = vars(sys.modules.get(each.__module__, sys))
        for name, hint in get_annotations(each, format=Format.FORWARDREF).items():
            try:
                hints |= get_type_hints(SimpleNamespace(__annotations__={name: hint}), module)
            except Exception:
                hints[name] = _Unresolved
    return hints


def _members(hint: Any) -> list[Any]:
    """Returns the alternatives of a hint or a tuple of hints, without unions, `NewType` and aliases."""
    if type(hint) is type:
        return [hint]
    if type(hint) is tuple:
        return [member for each in hint for member in _members(each)]
    if inner := getattr(hint, "__supertype__", None) or getattr(hint, "__value__", None):
        return _members(inner)
    return _members(get_args(hint)) if get_origin(hint) in (Union, UnionType) else [hint]


def from_json(hint: Any, value: Any) -> Any:
    """Converts a JSON value, or raises one of `CONVERSION_ERRORS`. With any other hint, it is unchanged."""
    if value is None or hint in _JSON_SCALARS:
        return value
    hint, *others = _members(hint)
    if others:
        return _from_union([hint, *others], value)
    kind, arguments = get_origin(hint) or hint, get_args(hint)
    if kind is Literal:
        value = next((each for each in arguments if isinstance(each, Enum) and each.value == value), value)
        if value not in arguments:
            raise ValueError(f"expected one of {arguments}")
    if kind is UUID:
        return UUID(_expect(str, value))
    if kind in (datetime, date, time):
        return kind.fromisoformat(_expect(str, value).replace("Z", "+00:00"))
    if kind is timedelta:
        return timedelta(seconds=value)
    if hasattr(kind, "model_validate_json"):
        # A strict Pydantic model accepts a string for a date only in JSON mode.
        return kind.model_validate_json(encode(value, "value"), by_name=True)
    if kind is Decimal:
        return Decimal(str(value))
    if kind is tuple and arguments and arguments[-1] is not ...:
        return tuple(from_json(*pair) for pair in zip(arguments, _expect(list, value), strict=True))
    if kind in _COLLECTIONS:
        item_hint = arguments[0] if arguments else Any
        return _COLLECTIONS[kind](from_json(item_hint, item) for item in _expect(list, value))
    if kind in (dict, abc.Mapping) and arguments:
        items = _expect(dict, value).items()
        has_int_keys = all(issubclass(_class_of(each), int) for each in _members(arguments[0]))
        return {
            from_json(arguments[0], int(key) if has_int_keys else key): from_json(arguments[1], item)
            for key, item in items
        }
    if hasattr(kind, "_fields"):
        items = zip(kind._fields, _expect(list, value), strict=True)
        return kind(*(from_json(hints_of(kind).get(name), item) for name, item in items))
    if is_typeddict(kind):
        return {key: from_json(hints_of(kind).get(key), item) for key, item in _expect(dict, value).items()}
    if isinstance(kind, type) and is_dataclass(kind):
        names = {field.name for field in fields(kind) if field.init} & _expect(dict, value).keys()
        return kind(**{name: from_json(hints_of(kind)[name], value[name]) for name in names})
    return kind(value) if isinstance(kind, type) and issubclass(kind, Enum) else value


def _from_union(members: list[Any], value: Any) -> Any:
    """Keeps a value whose JSON type is a member. Otherwise, converts it to the member that fits best.

    The first member that has the same JSON wins. If there is none, as after a class has changed, the one
    that keeps the most fields wins.
    """
    others = [member for member in members if member not in _JSON_SCALARS]
    if not others or type(value) in members or (type(value) is int and float in members):
        return value
    candidates: list[tuple[int, object]] = []
    for member in others:
        try:
            candidate = from_json(member, value)
        except CONVERSION_ERRORS:
            if member is others[-1] and not candidates:
                raise
            continue
        if len(others) == 1 or _unordered(plain := json_copy(candidate, "value")) == _unordered(value):
            return candidate
        candidates.append((len(plain.keys() & value) if type(plain) is type(value) is dict else 0, candidate))
    return max(candidates, key=lambda each: each[0])[1]


def _unordered(value: Any) -> Any:
    """Sorts every array and object. The order of a set differs between processes, which must agree."""
    if isinstance(value, dict):
        return {key: _unordered(value[key]) for key in sorted(value)}
    return sorted(map(_unordered, value), key=repr) if isinstance(value, list) else value


def check_same(hint: Any, sent: Any, received: Any, where: str, allows_plain: bool = False) -> None:
    """Raises `ValueError` if `received`, which `from_json` returned, cannot stand for `sent` (ADR 130).

    With `allows_plain`, a part that has no hint may arrive as plain JSON. Errors never quote a value.
    """
    if type(sent) is type(received) and type(sent) in _JSON_SCALARS and sent == received:
        return
    members = _members(hint)
    if allows_plain and (Any in members or object in members):
        return
    declared = [each for each in members if isinstance(received, _class_of(each))]
    fitting = [each for each in members if isinstance(sent, _class_of(each))]
    parts, received_parts = _parts(sent), _parts(received)
    if declared and not fitting and Any not in members and type(sent) in (str, int, float, dict):
        # The caller passed the JSON form, such as a string for a UUID. Its class must have every key.
        if not parts or received_parts is None:
            return
        received_parts = {key: part for key, part in received_parts.items() if key in parts}
    elif type(sent) is not type(received) and not _may_replace(sent, received, declared, fitting):
        raise ValueError(f"{where} would arrive as {type(received).__name__}, not {type(sent).__name__}")
    if isinstance(sent, abc.Set) and isinstance(received, abc.Set):
        received_parts = dict(enumerate(map({each: each for each in received}.get, sent)))
    if parts is None or received_parts is None:
        # A NaN, or a time in the hour that daylight saving repeats, is not equal to its own copy.
        has_same_text = isinstance(sent, Decimal | datetime) and str(sent) == str(received)
        is_comparable = any("__eq__" in vars(base) for base in type(sent).__mro__[:-1])
        loses_zone = isinstance(sent, time) and sent.tzinfo and not received.tzinfo
        if loses_zone or (is_comparable and sent != received and not has_same_text):
            raise ValueError(f"{where} would arrive as a different {type(sent).__name__}")
    elif parts.keys() != received_parts.keys():
        raise ValueError(f"{where} would arrive with different keys")
    else:
        if isinstance(sent, dict) and isinstance(received, dict):
            key_hints = tuple(next(iter(get_args(each)), Any) for each in declared) or Any
            received_keys = {key: key for key in received}
            for key in parts:
                check_same(key_hints, key, received_keys[key], f"a key of {where}", allows_plain)
        for key, part in parts.items():
            hints = tuple(_hint_of_part(each, key) for each in declared or [type(received)])
            check_same(hints, part, received_parts[key], f"{where}[{key!r}]", allows_plain)


def _may_replace(sent: object, received: object, declared: list[Any], fitting: list[Any]) -> bool:
    """Returns whether a value may arrive as another class. The lists have the hints that each value fits."""
    if is_dataclass(sent) or hasattr(sent, "model_dump") or any(each not in declared for each in fitting):
        return False
    # Two enums or two named tuples can be equal, although they mean different things.
    if all(isinstance(each, Enum) or hasattr(each, "_fields") for each in (sent, received)):
        return False
    if isinstance(sent, type(received)):
        # Such as Django's SafeString. An enum loses its name, so the hint must ask for its value.
        return bool(declared) or not isinstance(sent, Enum)
    if isinstance(received, list | tuple):
        return bool(fitting or (declared and isinstance(sent, list | tuple)))
    return bool(declared) and sent == received


def _class_of(hint: Any) -> type:
    """Returns a class for `isinstance`. If the hint has none, no value is an instance of the result."""
    kind = get_origin(hint) or hint
    if kind is Literal:
        return type(get_args(hint)[0])
    if is_typeddict(kind):
        return dict
    is_class = (
        isinstance(kind, type) and kind not in (Any, object) and not getattr(kind, "_is_protocol", False)
    )
    return kind if is_class else _Unresolved


def _parts(value: Any) -> abc.Mapping[Any, Any] | None:
    if isinstance(value, dict):
        # A subclass such as Django's QueryDict stores more values than `items` and its JSON show.
        return {key: dict.get(value, key) for key in value}
    if isinstance(value, list | tuple | set | frozenset):
        return dict(enumerate(value))
    if hasattr(value, "model_dump"):
        names = [*type(value).model_fields, *(value.model_extra or ()), *(value.__pydantic_private__ or ())]
        return {name: getattr(value, name) for name in names}
    return {each.name: getattr(value, each.name) for each in fields(value)} if is_dataclass(value) else None


def _hint_of_part(hint: Any, key: Any) -> Any:
    kind, arguments = get_origin(hint) or hint, get_args(hint)
    if kind in (dict, abc.Mapping):
        return arguments[-1] if arguments else Any
    if kind in _COLLECTIONS:
        return dict(enumerate(arguments)).get(key if kind is tuple and ... not in arguments else 0, Any)
    if hasattr(kind, "model_fields"):
        return getattr(kind.model_fields.get(key), "annotation", Any)
    return hints_of(kind).get(kind._fields[key] if hasattr(kind, "_fields") else key, Any)


def _expect(kind: type, value: Any) -> Any:
    if not isinstance(value, kind):
        raise TypeError(f"expected a {kind.__name__}, got {type(value).__name__}")
    return value
