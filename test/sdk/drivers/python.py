"""The scenario driver for both Python clients. See README.md."""

import asyncio
import dataclasses
import inspect
import itertools
import json
import os
import socket
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import datetime
from functools import partial
from typing import Any

from millrace import AsyncMillrace, HeldLock, LeasedJob, Millrace, NewJob, NonRetryableError, SnoozeError

Json = dict[str, Any]

IS_SYNC = sys.argv[1] == "sync"
# The request fields that the SDK takes in seconds, and their names in the SDK.
DURATIONS = {
    "request_timeout_ms": "request_timeout",
    "retry_timeout_ms": "retry_timeout",
    "check_timeout_ms": "check_timeout",
    "stop_timeout_ms": "stop_timeout",
    "delay_ms": "delay",
    "timeout_ms": "timeout",
    "lease_ms": "lease",
    "ttl_ms": "ttl",
    "wait_ms": "timeout",
}

created: dict[int, Any] = {}
finishes: dict[int, Future[Json]] = {}
handles: dict[int, HeldLock | LeasedJob] = {}
work_numbers = itertools.count(1)
tasks: list[asyncio.Task[None]] = []
output_lock = threading.Lock()


def emit(id: int, **message: object) -> None:
    line = json.dumps(
        {"id": id, **message},
        default=lambda value: vars(value) if dataclasses.is_dataclass(value) else str(value),
    )
    with output_lock:
        print(line, flush=True)


def describe(error: BaseException) -> Json:
    details = {name: getattr(error, name, None) for name in ("status", "type")}
    return {"kind": type(error).__name__.removesuffix("Error"), "message": str(error), **details}


def start_work(id: int, options: Json, handle: HeldLock | LeasedJob, results: object) -> int:
    number = next(work_numbers)
    finishes[number] = Future()
    handles[number] = handle
    job = {}
    if isinstance(handle, LeasedJob):
        if "progress" in options:
            handle.progress(options["progress"])
        if "log" in options:
            handle.log(options["log"])
        job = {
            "job": handle.id,
            "name": handle.name,
            "attempt": handle.attempt,
            "max_attempts": handle.max_attempts,
            "last_attempt": handle.last_attempt,
            "enqueued_at": handle.enqueued_at.isoformat(),
            "payload": handle.payload,
            "schedule_id": handle.schedule_id,
            "group": handle.group,
            **({"dependency_results": results} if handle.depends_on else {}),
        }
    emit(id, event="started", work=number, token=handle.token, **job)
    return number


def finish_work(finish: Json) -> object:
    if "snooze_ms" in finish:
        raise SnoozeError(finish["snooze_ms"] / 1000)
    if finish.get("throw") == "retryable":
        raise RuntimeError("boom") from OSError("root cause")
    if "throw" in finish:
        raise NonRetryableError("boom")
    return object() if finish.get("unserializable") else finish.get("result")


def sync_work(id: int, options: Json, handle: HeldLock | LeasedJob) -> object:
    results = handle.dependency_results() if isinstance(handle, LeasedJob) else None
    number = start_work(id, options, handle, results)
    while not finishes[number].done():
        if handle.cancelled.wait(0.01):
            emit(id, event="cancelled", work=number)
            if options.get("hangs"):
                break
            handle.check()
    return finish_work(finishes[number].result())


async def async_work(id: int, options: Json, handle: HeldLock | LeasedJob) -> object:
    results = await handle.dependency_results_async() if isinstance(handle, LeasedJob) else None
    number = start_work(id, options, handle, results)
    finish = asyncio.wrap_future(finishes[number])
    while True:
        try:
            return finish_work(await asyncio.shield(finish))
        except asyncio.CancelledError:
            emit(id, event="cancelled", work=number)
            if not options.get("hangs"):
                raise


async def call(method: Callable[..., Any], **arguments: object) -> Any:
    """Calls a method of either client, and collects the items if it returns an iterator."""
    if IS_SYNC:
        result = await asyncio.to_thread(method, **arguments)
        return await asyncio.to_thread(lambda: list(result)) if isinstance(result, Iterator) else result
    result = method(**arguments)
    return [item async for item in result] if isinstance(result, AsyncIterator) else await result


async def within(scope: Any, work: Callable[[Any], Any]) -> object:
    def run_blocking() -> object:
        with scope as lock:
            return work(lock)

    if IS_SYNC:
        return await asyncio.to_thread(run_blocking)
    async with scope as lock:
        result = work(lock)
        return await result if inspect.isawaitable(result) else result


def serve(id: int, client: Any, key_header: str = "", descriptor_header: str = "", **options: Any) -> Json:
    def header(request: Any, name: str) -> Any:
        if IS_SYNC:
            return request.get(f"HTTP_{name.upper().replace('-', '_')}")
        return next(
            (value.decode("latin-1") for key, value in request["headers"] if key == name.encode()), None
        )

    if key_header:
        options["key"] = lambda request: header(request, key_header)
    if descriptor_header:
        attribute = options.pop("limit")
        options["descriptor"] = lambda request: {
            attribute: header(request, descriptor_header),
            "absent": None,
        }
    options["on_error"] = lambda error: emit(id, event="error", **describe(error))
    return {"port": (serve_flask if IS_SYNC else serve_starlette)(client, options)}


def serve_flask(client: Millrace, options: Json) -> int:
    # These imports are slow, and few scenarios need them.
    from flask import Flask
    from werkzeug.serving import make_server

    from millrace.wsgi import RateLimitMiddleware

    app = Flask(__name__)
    app.add_url_rule("/", "home", lambda: "ok")
    server = make_server("127.0.0.1", 0, RateLimitMiddleware(app, client=client, **options), threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server.port


def serve_starlette(client: AsyncMillrace, options: Json) -> int:
    import uvicorn
    from starlette.applications import Starlette
    from starlette.responses import PlainTextResponse
    from starlette.routing import Route

    from millrace.asgi import RateLimitMiddleware

    app = Starlette(routes=[Route("/", PlainTextResponse("ok"))])
    app.add_middleware(RateLimitMiddleware, client=client, **options)
    listener = socket.create_server(("127.0.0.1", 0))
    server = uvicorn.Server(uvicorn.Config(app, log_level="warning"))
    tasks.append(asyncio.create_task(server.serve([listener])))
    return int(listener.getsockname()[1])


def sdk_arguments(op: str, fields: Json) -> Json:
    arguments = {
        DURATIONS.get(name, name): value / 1000 if name in DURATIONS else value
        for name, value in fields.items()
    }
    if "run_at" in arguments:
        arguments["run_at"] = datetime.fromisoformat(arguments["run_at"].replace("Z", "+00:00"))
    if "job" in arguments:
        arguments["id"] = arguments.pop("job")
    match op:
        case "limits.set" if "window_ms" in arguments:
            arguments["window"] = f"{arguments.pop('window_ms')}ms"
        case "limits.set_override" if "expires_in_ms" in arguments:
            arguments["expires_in"] = f"{arguments.pop('expires_in_ms')}ms"
        case "limits.block":
            arguments["duration"] = f"{arguments.pop('for_ms')}ms"
        case "counters.increment":
            arguments["by"] = int(arguments["by"])
        case "queues.set":
            if arguments.pop("timeout", None):
                arguments["timeout_ms"] = fields["timeout_ms"]
            for name in arguments.keys() & {"attempts", "retry_delay_ms", "jitter", "stalls"}:
                arguments.setdefault("retry", {})[name.removeprefix("retry_")] = arguments.pop(name)
        case "jobs.enqueue_many":
            *payloads, last = arguments.pop("payloads")
            last_job = NewJob(last, depends_on=arguments.pop("last_depends_on", None))
            arguments["jobs"] = [*map(NewJob, payloads), last_job]
        case _ if "filter" in arguments:
            arguments |= arguments.pop("filter") or {"all": True}
        case "schedules.set":
            arguments["target"] = {"queue": arguments.pop("queue"), "payload": arguments.pop("payload")}
        case "webhooks.send" if "integer" in arguments:
            arguments["payload"]["integer"] = int(arguments.pop("integer"))
        case "webhooks.create_portal_link":
            return fields
        case "webhooks.revoke_portal_links" if "link" in arguments:
            arguments["id"] = arguments.pop("link")
        case "webhooks.replay":
            arguments["since"] = "1970-01-01T00:00:00Z"
    return arguments


async def relay(client: Any, queue: str, id: str) -> None:
    target = {"queue": queue, "payload": (await call(client.jobs.get, queue=queue, id=id)).payload}
    await call(client.schedules.set, name=queue, pattern="@yearly", target=target)
    await call(client.jobs.delete, queue=queue, id=id)
    schedule = await call(client.schedules.get, name=queue)
    await call(client.jobs.enqueue, queue=queue, payload=schedule.settings["target"]["payload"])
    [listed] = await call(client.jobs.list, queue=queue)
    job = await call(client.jobs.enqueue, queue=queue, payload=listed.payload)

    async def echo(running: LeasedJob) -> object:
        return running.payload

    worker = client.jobs.worker(queue, (lambda running: running.payload) if IS_SYNC else echo)
    running = asyncio.create_task(call(worker.run))
    result = (await call(client.jobs.wait_for, queue=queue, id=job.id)).result
    worker.stop()
    await running
    await call(client.records.publish, topic=queue, value=result)
    await call(client.webhooks.send, topic=queue, tenant=queue, type="relayed", payload=result)


async def execute(id: int, op: str, client: Any, arguments: Json) -> object:
    options = {name: arguments.pop(name) for name in arguments.keys() & {"progress", "log", "hangs"}}
    work = partial(sync_work if IS_SYNC else async_work, id, options)
    match op:
        case "connect":
            created[id] = (Millrace if IS_SYNC else AsyncMillrace)(**arguments)
        case "close":
            await call(client.close)
        case "jobs.work":
            arguments["on_error"] = lambda error: emit(id, event="worker-error", message=str(error))
            handler = dict.fromkeys(arguments.pop("names", ()), work) or work
            created[id] = client.jobs.worker(handler=handler, **arguments)
            await call(created[id].run)
        case "locks.elect":
            created[id] = client.locks.elect(lead=work, **arguments)
            await call(created[id].run)
        case "locks.hold":
            return await within(client.locks.acquire(**arguments), work)
        case "locks.try":
            return await within(client.locks.try_acquire(**arguments), bool)
        case "jobs.result":
            job: Any = await call(client.jobs.wait_for, **arguments)
            return job.result
        case "stop":
            created[arguments["target"]].stop()
        case "finish":
            if not (finish := finishes[arguments["work"]]).done():
                finish.set_result(arguments)
        case "relay":
            await relay(client, **arguments)
        case "serve":
            return serve(id, client, **arguments)
        case _:
            service, method = op.split(".")
            calls = getattr(client, service)
            if "fence" in arguments:
                calls = calls.fenced_by(handles[arguments.pop("fence")])
            result = await call(getattr(calls, method), **arguments)
            return str(result) if type(result) is int else result
    return None


async def respond(id: int, op: str, client: int = -1, **fields: object) -> None:
    try:
        emit(id, result=await execute(id, op, created.get(client), sdk_arguments(op, fields)))
    except Exception as error:
        emit(id, error=describe(error))


async def main() -> None:
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(2000))
    while line := await asyncio.to_thread(sys.stdin.buffer.readline):
        tasks.append(asyncio.create_task(respond(**json.loads(line))))
    os._exit(0)  # Work may still be waiting for a `finish` request.


asyncio.run(main())
