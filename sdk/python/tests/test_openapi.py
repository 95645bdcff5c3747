"""Checks every call and type against the OpenAPI document. `FakeBroker` validates the requests."""

import inspect
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import is_dataclass
from datetime import datetime, timedelta
from types import NoneType, UnionType
from typing import Any, Literal, Union, get_args, get_origin

import pytest
from fake_broker import FakeBroker
from openapi import SCHEMAS, resolve, validate
from typing_extensions import get_type_hints, is_typeddict

from millrace import AsyncMillrace, LeasedJob, Millrace, NewJob, NotFoundError, models, settings

JSON_TYPES = {
    str: "string",
    datetime: "string",
    int: "integer",
    float: "number",
    bool: "boolean",
    list: "array",
    Sequence: "array",
    dict: "object",
    Mapping: "object",
}
# These types and the types that they contain are compared with the schema of the given name.
SCHEMA_NAMES = {
    LeasedJob: "LeasedJob",
    models.Counter: "Counter",
    models.EnqueuedJob: "EnqueuedJob",
    models.Job: "Job",
    models.JobErrors: "JobErrors",
    models.JobSummary: "JobSummary",
    models.Limit: "LimitWithCounts",
    models.LimitCheck: "CheckResult",
    models.LimitOverride: "LimitOverride",
    models.ListedJob: "ListedJob",
    models.Lock: "Lock",
    models.PortalLink: "CreatedPortalLink",
    models.Queue: "Queue",
    models.Receipt: "Receipt",
    models.Schedule: "Schedule",
    models.Webhook: "Webhook",
    models.WebhookAttempt: "WebhookAttempt",
    models.WebhookTest: "WebhookTestResult",
    settings.LimitChanges: "LimitChanges",
    settings.QueueChanges: "QueueChanges",
    settings.ScheduleChanges: "ScheduleChanges",
    settings.WebhookChanges: "WebhookChanges",
    settings.PortalLinkSettings: "NewPortalLink",
    settings.QueueSettings: "QueueSettings",
    settings.ReplaySelection: "WebhookReplay",
    settings.ScheduleSettings: "NewSchedule",
}
# A definition accepts and ignores these, so that a client can send a response back.
READ_ONLY_FIELDS = {"id", "name", "state", "secrets", "counts", "status", "owner", "blocked_reason"}
CONVERTED_FIELDS = {
    models.Counter: {"value"},
    models.LimitCheck: {"headers"},
    LeasedJob: {"_runtime", "depends_on"},
}
# Only the Kombu transport reads these, for a message's `delivery_info`.
CELERY_FIELDS = {LeasedJob: {"redelivered"}}

# The tests of workers and locks validate the requests of these methods.
SCOPED_METHODS = {"worker", "acquire", "try_acquire", "elect"}
CALLS = [
    (service, method)
    for service, instance in vars(AsyncMillrace("http://a")).items()
    for method in vars(type(instance))
    if not service.startswith("_") and not method.startswith("_")
]
REQUIRED_SETTINGS: dict[str, dict[str, object]] = {
    "limits": {"limit": 1},
    "schedules": {"pattern": "@daily", "target": {"queue": "x"}},
    "webhooks": {"url": "https://example.com", "topics": ["x"]},
}


def compare(annotation: Any, schema: Any) -> None:
    if annotation is Any:
        return
    types = {schema["type"]} if isinstance(schema["type"], str) else set(schema["type"])
    origin, arguments = get_origin(annotation), get_args(annotation)
    if origin in (Union, UnionType):
        return compare(arguments[0], {**schema, "type": types - {"null"}})
    if origin is Literal:
        assert set(arguments) == set(schema["enum"])
    elif is_dataclass(annotation) or is_typeddict(annotation):
        compare_fields(annotation, schema)
    else:
        assert types == {JSON_TYPES[origin or annotation]}
        if "items" in schema:
            compare(arguments[0], resolve(schema["items"]))


def compare_fields(model: Any, schema: Any) -> None:
    fields = get_type_hints(model)
    properties, required = schema["properties"], set(schema.get("required", ()))
    converted = CONVERTED_FIELDS.get(model, set())
    if is_typeddict(model):
        assert model.__required_keys__ == required
        elsewhere = READ_ONLY_FIELDS
    else:
        elsewhere = set(get_type_hints(fields.pop("settings"))) if "settings" in fields else set()
    assert properties.keys() - fields.keys() - elsewhere == CELERY_FIELDS.get(model, set())
    for name in fields.keys() - converted:
        compare(fields[name], resolve(properties[name]))
        assert is_typeddict(model) or name in required or NoneType in get_args(fields[name]), name


def sample(schema: Any) -> Any:
    """Returns a response with every field, and one from a future release. A page is the last one."""
    schema = resolve(schema)
    if alternatives := schema.get("anyOf") or schema.get("oneOf"):
        return sample(alternatives[0])
    if "properties" in schema:
        body = {
            name: "1" if name == "value" else sample(field) for name, field in schema["properties"].items()
        }
        return {**body, "next": None, "added_later": 1}
    if "enum" in schema:
        return schema["enum"][-1]
    if "items" in schema:
        return [sample(schema["items"])]
    if schema.get("type") == "boolean":
        return True
    return "2026-01-01T00:00:00.000Z" if "string" in schema.get("type", "") else 1


@pytest.mark.parametrize("model", SCHEMA_NAMES)
def test_type_matches_its_schema(model: Any) -> None:
    compare_fields(model, SCHEMAS[SCHEMA_NAMES[model]])


@pytest.mark.parametrize(("service", "name"), [call for call in CALLS if call[1] not in SCOPED_METHODS])
async def test_call_matches_its_operation(
    client: AsyncMillrace, broker: FakeBroker, service: str, name: str
) -> None:
    method = getattr(getattr(client, service), name)
    arguments = dict(REQUIRED_SETTINGS.get(service, {})) if name in ("set", "replace") else {}
    samples: dict[Any, object] = {
        Literal["domain", "key"]: "key",
        Sequence[Literal["burst", "expires_in"]]: ["burst"],
        datetime: datetime(2026, 1, 1),
        int: 1,
        int | None: 1,
        settings.Key: 17,
        settings.Key | None: 17,
        Mapping[str, settings.Key]: {"a": 17},
        Mapping[str, str | bytes | None] | None: {"a": b"b"},
        Sequence[str | models.EnqueuedJob] | None: ["1"],
        bool: False,
        settings.Duration: 1.5,
        settings.Duration | None: timedelta(1),
        settings.Retry | None: {"delay_ms": timedelta(1)},
        Sequence[NewJob]: [NewJob(None)],
        Sequence[str] | None: ["1"],
        datetime | None: datetime(2026, 1, 1),
    }
    for parameter in inspect.signature(method).parameters.values():
        if parameter.kind is not parameter.VAR_KEYWORD:
            text = "10m" if parameter.name in ("duration", "expires_in") else "failed"
            arguments[parameter.name] = samples.get(parameter.annotation, text)
    if "all" in arguments:
        arguments["all"] = True
    if "run_at" in arguments:  # It needs a time zone, and excludes a delay.
        arguments |= {"run_at": datetime(2026, 1, 1).astimezone(), "delay": 0}

    async def call() -> object:
        result = method(**arguments)
        return [item async for item in result] if isinstance(result, AsyncIterator) else await result

    with pytest.raises(NotFoundError):
        await call()
    [[received]] = broker.received.values()
    operation = validate(received.request)
    accepts_key = any(parameter["name"] == "Idempotency-Key" for parameter in operation["parameters"])
    is_check = operation["operationId"] == "checkLimits"
    assert ("Idempotency-Key" in received.request.headers) == (accepts_key and not is_check)
    success = min(operation["responses"])
    schema = operation["responses"][success]["content"]["application/json"]["schema"]
    response = sample(SCHEMAS["BatchCheckResponse"] if is_check else schema)
    if is_check and not name.startswith("check"):
        del response["results"][0]["error"]
    broker.always["getJob"] = sample(SCHEMAS["Job"])
    broker.always[operation["operationId"]] = response
    assert await call() or get_type_hints(method)["return"] is NoneType


def test_both_clients_have_the_same_calls() -> None:
    clients = Millrace("http://a"), AsyncMillrace("http://a")
    for service, name in CALLS:
        signatures = [inspect.signature(getattr(getattr(client, service), name)) for client in clients]
        blocking, awaitable = (
            {key: value.default for key, value in each.parameters.items()} for each in signatures
        )
        assert blocking == awaitable
