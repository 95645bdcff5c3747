import asyncio

import pytest
from fake_broker import FakeBroker
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from millrace import AsyncMillrace, LeasedJob, Millrace, NewJob, NotFoundError, SnoozeError, _tracing


@pytest.fixture
def spans(monkeypatch: pytest.MonkeyPatch, broker: FakeBroker) -> InMemorySpanExporter:
    exporter, provider = InMemorySpanExporter(), TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(_tracing, "_tracer", provider.get_tracer("millrace"))
    broker.always["enqueueJob"] = {"id": "a", "duplicate": False}
    return exporter


def test_the_synchronous_client_continues_the_trace_of_its_caller(
    broker: FakeBroker, spans: InMemorySpanExporter
) -> None:
    def handler(_: LeasedJob) -> None:
        worker.stop()
        client.jobs.enqueue_many("unknown", [NewJob(1), NewJob(2)])

    client = Millrace("http://a")
    with TracerProvider().get_tracer("app").start_as_current_span("request") as request:
        client.jobs.enqueue("mail", 1)
    broker.waiting = ["a"]
    broker.fields["a"] = {"traceparent": broker.received["enqueueJob"][0].body["traceparent"]}
    worker = client.jobs.worker("mail", handler)
    worker.run()

    send, batch, process = spans.get_finished_spans()
    parents = [request.get_span_context(), send.context, process.context]
    assert [span.parent and span.parent.span_id for span in (send, process, batch)] == [
        parent.span_id for parent in parents
    ]
    assert [(span.name, span.kind.name, span.status.is_ok) for span in (send, process, batch)] == [
        ("send mail", "PRODUCER", True),
        ("process mail", "CONSUMER", False),
        ("send unknown", "PRODUCER", False),
    ]
    assert process.attributes == {
        "messaging.system": "millrace",
        "messaging.destination.name": "mail",
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.message.id": "a",
        "error.type": "NotFoundError",
    }
    assert (batch.attributes or {})["messaging.batch.message_count"] == 2


async def test_a_snoozed_job_without_a_context_has_a_root_span_without_an_error(
    client: AsyncMillrace, broker: FakeBroker, spans: InMemorySpanExporter
) -> None:
    async def handler(_: LeasedJob) -> None:
        raise SnoozeError(5)

    broker.waiting = ["a"]
    with TracerProvider().get_tracer("app").start_as_current_span("startup"):
        async with client.jobs.worker("mail", handler):
            await asyncio.sleep(1)
    [span] = spans.get_finished_spans()
    assert (span.parent, span.status.is_ok, broker.outcomes["a"]["delay_ms"]) == (None, True, 5000)


@pytest.mark.parametrize("tracer", [None, trace.NoOpTracer()])
async def test_no_context_is_sent_without_opentelemetry(
    client: AsyncMillrace, broker: FakeBroker, monkeypatch: pytest.MonkeyPatch, tracer: object
) -> None:
    monkeypatch.setattr(_tracing, "_tracer", tracer)
    with pytest.raises(NotFoundError):
        await client.jobs.enqueue("mail", 1)
    assert "traceparent" not in broker.received["enqueueJob"][0].body


def test_a_webhook_event_carries_its_span(broker: FakeBroker, spans: InMemorySpanExporter) -> None:
    broker.always["writeRecords"] = {"records": [{"partition": 0, "offset": 0, "timestamp": 0}]}
    Millrace("http://a").webhooks.send("ann", "paid", 1)
    [span] = spans.get_finished_spans()
    header = broker.received["writeRecords"][0].body["headers"][-1]
    assert (span.name, header["key"]) == ("send webhook-events", "traceparent")
    assert f"-{span.context.span_id:016x}-" in header["value"]
