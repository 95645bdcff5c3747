"""A failed attempt: its report, within the broker's limits, and its log entry."""

import ast
import inspect
import os
import sys
import traceback
from collections.abc import Awaitable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress
from contextvars import copy_context
from functools import cache
from types import FrameType, TracebackType
from typing import Any

from ._codec import JsonObject, present
from ._job import LeasedJob
from ._runner import logger
from .errors import NonRetryableError

_ERROR_LENGTH_MAX = 4000
_TYPE_LENGTH_MAX = 200
_CAUSE_LENGTH_MAX = 4000
_STACK_LENGTH_MAX = 8000
_SUMMARY_LENGTH_MAX = 500
_CAUSES_MAX = 20

Frames = list[tuple[str, int, str]]
"""The file, line and function of each frame in a stack, outermost first."""


class JobTimeout(Exception):
    """Stands for a timeout in the log."""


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


def current_frames(thread_frame: FrameType | None, awaitable: Awaitable[object] | None) -> Frames:
    """Returns where a handler is now: in its thread if it has one, or else in its chain of coroutines."""
    frames = list(traceback.walk_stack(thread_frame))[::-1] if thread_frame else []
    coroutine: Any = None if thread_frame else awaitable
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append((frame, frame.f_lineno))
        coroutine = coroutine.cr_await
    return [(frame.f_code.co_filename, line or 0, frame.f_code.co_name) for frame, line in frames]


def timeout_error(reason: str, frames: Frames) -> JobTimeout:
    """Returns an exception whose traceback shows the frames, which may be those of another process."""
    trace = None
    for file, line, name in reversed(frames):
        place: Any = {"lineno": line, "end_lineno": line, "col_offset": -1, "end_col_offset": -1}
        call = ast.Expression(ast.Call(ast.Name("frame", ast.Load(), **place), [], [], **place))
        code = compile(call, file, "eval").replace(co_name=name)
        frame = eval(code, {"frame": sys._getframe, "__name__": inspect.getmodulename(file)}, {})
        trace = TracebackType(trace, frame, frame.f_lasti, line)
    return JobTimeout(reason).with_traceback(trace)


def log_failure(job: LeasedJob, error: BaseException, is_final: bool) -> None:
    """Logs a failed attempt as a warning, and a failed job as an error, which error trackers report."""
    label = f"{job.id} ({job.name})" if job.name else job.id

    def log() -> None:
        logger.error("job %s failed permanently in attempt %d", label, job.attempt, exc_info=error)
        # Since version 3, Sentry ignores logged errors by default. If it has this one, it drops the second.
        if sentry := sys.modules.get("sentry_sdk"):
            sentry.capture_exception(error, tags={"millrace.job_id": job.id, "millrace.job_name": job.name})

    if is_final:
        # `Future.result` as a callback prints the exception of a broken log handler.
        _log_thread(os.getpid()).submit(copy_context().run, log).add_done_callback(Future.result)
    else:
        logger.warning("attempt %d of job %s failed", job.attempt, label, exc_info=error)


@cache
def _log_thread(process: int) -> ThreadPoolExecutor:
    """A handler for errors may send an email, which must not delay renewals. An exit waits for it."""
    return ThreadPoolExecutor(1, "millrace-log")
