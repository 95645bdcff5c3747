"""`contextmanager` and `asynccontextmanager` for blocks in which an application's code runs.

Those of `contextlib` assign to the `__traceback__` of the block's exception. If that is a frozen dataclass,
they replace it with a `FrozenInstanceError`.
"""

import contextlib
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import FrozenInstanceError
from functools import wraps
from typing import Any, ParamSpec, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


class _Scope:
    def __init__(self, inner: Any) -> None:
        self._inner = inner

    def __enter__(self) -> Any:
        return self._inner.__enter__()

    async def __aenter__(self) -> Any:
        return await self._inner.__aenter__()

    def __exit__(self, *details: Any) -> Any:
        with _ignoring_frozen(details[1]):
            return self._inner.__exit__(*details)

    async def __aexit__(self, *details: Any) -> Any:
        with _ignoring_frozen(details[1]):
            return await self._inner.__aexit__(*details)


def _ignoring_frozen(error: BaseException | None) -> contextlib.suppress:
    is_frozen = getattr(getattr(error, "__dataclass_params__", None), "frozen", False)
    return contextlib.suppress(*[FrozenInstanceError] * is_frozen)


def scope(function: Callable[P, Iterator[T]]) -> Callable[P, contextlib.AbstractContextManager[T]]:
    create = contextlib.contextmanager(function)
    return wraps(function)(lambda *args, **kwargs: _Scope(create(*args, **kwargs)))


def async_scope(
    function: Callable[P, AsyncIterator[T]],
) -> Callable[P, contextlib.AbstractAsyncContextManager[T]]:
    create = contextlib.asynccontextmanager(function)
    return wraps(function)(lambda *args, **kwargs: _Scope(create(*args, **kwargs)))
