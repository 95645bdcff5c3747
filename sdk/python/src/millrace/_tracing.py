"""OpenTelemetry spans and W3C trace context for jobs. Without `opentelemetry-api`, this does nothing."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from ._codec import JsonObject, present

try:
    from opentelemetry import context, trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    _tracer = None
else:
    _tracer = trace.get_tracer("millrace")
    _propagator = TraceContextTextMapPropagator()

_TRACESTATE_LENGTH_MAX = 512


def _start(operation: str, queue: str, kind: "trace.SpanKind", parent: "context.Context") -> "trace.Span":
    assert _tracer
    attributes = {
        "messaging.system": "millrace",
        "messaging.destination.name": queue,
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
    }
    return _tracer.start_span(f"{operation} {queue}", parent, kind, attributes)


def _end(span: "trace.Span", error_type: str | None, message: str | None) -> None:
    if error_type:
        span.set_attribute("error.type", error_type)
        span.set_status(trace.StatusCode.ERROR, message)
    span.end()


@contextmanager
def send_span(queue: str, jobs: list[JsonObject]) -> Iterator[Callable[[str, str | int], None]]:
    """Runs a block in a producer span, and adds its context to the jobs. Yields an attribute setter."""
    if _tracer is None:
        yield lambda *_: None
        return
    span = _start("send", queue, trace.SpanKind.PRODUCER, context.get_current())
    carrier: dict[str, str] = {}
    _propagator.inject(carrier, trace.set_span_in_context(span))
    if len(carrier.get("tracestate", "")) > _TRACESTATE_LENGTH_MAX:
        del carrier["tracestate"]
    for job in jobs:
        job.update(carrier)
    try:
        yield span.set_attribute
    except BaseException as error:
        _end(span, type(error).__name__, str(error))
        raise
    span.end()


def process_span(
    queue: str, id: str, traceparent: str | None, tracestate: str | None
) -> Callable[[str | None, str | None], None] | None:
    """Makes a consumer span current for the rest of this asyncio task.

    Returns a function that ends the span, with an error's type and message if the attempt failed.
    """
    if _tracer is None:
        return None
    # A job without a context starts a new trace, even if the worker was started in a span.
    parent = _propagator.extract(present(traceparent=traceparent, tracestate=tracestate), context.Context())
    span = _start("process", queue, trace.SpanKind.CONSUMER, parent)
    span.set_attribute("messaging.message.id", id)
    context.attach(trace.set_span_in_context(span, parent))
    return lambda error_type, message: _end(span, error_type, message)
