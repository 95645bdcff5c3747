"""The text of a failure report, within the broker's limits."""

import traceback
from collections.abc import Awaitable
from contextlib import suppress
from types import FrameType
from typing import Any

from ._codec import JsonObject, present
from .errors import NonRetryableError

_ERROR_LENGTH_MAX = 4000
_TYPE_LENGTH_MAX = 200
_CAUSE_LENGTH_MAX = 4000
_STACK_LENGTH_MAX = 8000
_SUMMARY_LENGTH_MAX = 500
_CAUSES_MAX = 20


def failure_of(error: BaseException) -> JsonObject:
    """Returns the `fail` report for an exception."""
    chain = _chain(error)
    lines = [" ".join(_summary(each)[:_SUMMARY_LENGTH_MAX].splitlines()) for each in chain]
    # As in Python's own tracebacks, the root cause comes first and the raising frame last.
    stacks = [
        f"Traceback (most recent call last):\n{''.join(traceback.format_tb(each.__traceback__))}{line}"
        for each, line in zip(chain, lines, strict=True)
        if each.__traceback__
    ]
    return present(
        action="fail",
        error=_summary(error)[:_ERROR_LENGTH_MAX],
        error_type=type(error).__name__[:_TYPE_LENGTH_MAX],
        error_cause="\n".join(lines[1:])[:_CAUSE_LENGTH_MAX] or None,
        error_stack="\n\n".join(reversed(stacks))[-_STACK_LENGTH_MAX:] or None,
        retryable=not isinstance(error, NonRetryableError),
    )


def _summary(error: BaseException) -> str:
    with suppress(Exception):
        return "".join(traceback.format_exception_only(error)).strip()
    return type(error).__name__


def _chain(error: BaseException) -> list[BaseException]:
    """Returns an exception, its causes and the members of exception groups, each once."""
    chain = [error]
    for each in chain:
        cause = each.__cause__ if each.__suppress_context__ else each.__context__
        members = ()
        with suppress(Exception):
            members = tuple(getattr(each, "exceptions", ()))
        for other in (cause, *members):
            is_new = all(other is not known for known in chain)
            if isinstance(other, BaseException) and is_new and len(chain) <= _CAUSES_MAX:
                chain.append(other)
    return chain


def current_stack(thread_frame: FrameType | None, awaitable: Awaitable[object] | None) -> str:
    """Returns where a handler is now: in its thread if it has one, or else in its chain of coroutines."""
    frames = list(traceback.walk_stack(thread_frame))[::-1] if thread_frame else []
    coroutine: Any = None if thread_frame else awaitable
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append((frame, frame.f_lineno))
        coroutine = coroutine.cr_await
    return "".join(traceback.StackSummary.extract(iter(frames)).format())[-_STACK_LENGTH_MAX:]
