"""What happens to a task and its job. These tests run in CI with the prefork pool, and nightly with all."""

import json
import os
import signal
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from datetime import datetime, timedelta, timezone
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import httpx
import pytest
from celery import chord, group, signals
from celery.exceptions import ChordError, TaskRevokedError
from conftest import CONFIG, eventually, relay_of
from kombu.exceptions import EncodeError, OperationalError

from millrace import InvalidRequestError, PayloadTooLargeError
from millrace._session import BlockingSession
from millrace.celery import _groups

DAY = 86_400


def test_a_job_shows_the_true_outcome_of_its_task(shop):
    moment = datetime(2030, 1, 2, tzinfo=timezone.utc)
    echoed = shop.send("echo", {"at": moment, "text": "thé"}, headers={"sent": moment})
    shop.send("explode")
    shop.app.send_task("unknown")
    shop.send("echo", expires=datetime.now(timezone.utc) - timedelta(hours=1))
    shop.client.jobs.enqueue(shop.prefix + "celery", {"args": [7]}, name="echo")
    shop.client.jobs.enqueue(shop.prefix + "celery", "not a task", name="echo")
    without_id = {"body": "[[], {}, {}]", "content-type": "application/json", "headers": {"task": "echo"}}
    shop.client.jobs.enqueue(shop.prefix + "celery", {**without_id, "properties": {}}, name="echo")
    retried = shop.send("flaky", 0.01)
    shop.worker()

    assert echoed.get(60) == {"at": moment, "text": "thé"}
    assert retried.get(60) == 2
    eventually(lambda: not {"waiting", "running"} & set(shop.states()))
    jobs = [shop.client.jobs.get(job.queue, job.id) for job in shop.jobs()]
    assert [(job.name, job.state, job.error_type) for job in jobs] == [
        ("echo", "completed", None),
        ("explode", "failed", "ValueError"),
        ("unknown", "failed", "MessageRejected"),
        ("echo", "cancelled", "TaskRevokedError"),
        ("echo", "completed", None),
        ("echo", "failed", "ValueError"),
        ("echo", "failed", "KeyError"),
        ("flaky", "cancelled", "Retry"),
        ("flaky", "cancelled", "Retry"),
        ("flaky", "completed", None),
    ]
    activity = shop.app.connection().transport.broker.call("GET", f"/v1/queues/{shop.prefix}celery/activity")
    assert sum(minute["retried"] for minute in activity["history"]) == 2
    assert "in explode" in jobs[1].attempts[0].error_stack
    assert jobs[4].result == {"state": "SUCCESS", "result": "7"}
    assert shop.send("echo", b"\xff", serializer="pickle", compression="zlib").get(60) == b"\xff"
    for serializer in ("json", "pickle"):
        assert shop.send("echo", "é" * 150_000, serializer=serializer).get(60) == "é" * 150_000
    assert shop.send("requeue").get(60) == "redelivered"
    assert "broker_url" in shop.app.bugreport()
    assert chord(shop.app.tasks["echo"].s(n) for n in range(3))(shop.app.tasks["echo"].s()).get(60) == [
        0,
        1,
        2,
    ]


def test_a_task_with_an_eta_waits_in_the_broker_and_revoke_cancels_it_without_a_worker(shop):
    revoked = shop.send("echo", countdown=200 * DAY)
    for _ in range(2):
        shop.send("echo", countdown=200 * DAY, task_id="shared")
    echo = shop.app.tasks["echo"]
    header = [echo.s().set(countdown=DAY, task_id=f"member of {shop.prefix}")]
    total = chord([*header, echo.s()])(echo.s())
    assert shop.states() == ["delayed"] * 4 + ["waiting"]

    shop.app.control.revoke([revoked.id, f"member of {shop.prefix}", "unknown"])

    assert shop.states() == ["cancelled", "delayed", "delayed", "cancelled", "waiting"]
    assert revoked.state == "REVOKED"
    shop.client.jobs.promote(shop.prefix + "celery", shop.jobs()[1].id)
    shop.worker()
    eventually(lambda: shop.states() == ["cancelled", "completed", "delayed", "cancelled", "completed"])
    with pytest.raises(TaskRevokedError):
        total.get(60)
    retrying = shop.send("flaky", DAY)
    eventually(lambda: shop.states()[5:] == ["cancelled", "delayed"])
    retrying.revoke()
    assert shop.states()[5:] == ["cancelled", "cancelled"]
    for _ in range(2):
        shop.send("flaky", DAY, task_id=f"twin of {shop.prefix}")
    eventually(lambda: sorted(shop.states()[7:]) == ["cancelled", "cancelled", "delayed", "delayed"])
    shop.app.control.revoke(f"twin of {shop.prefix}")
    assert shop.states()[7:] == ["cancelled"] * 4


def test_retries_with_the_same_task_id_never_replace_each_other(shop):
    def publish(number):
        shop.send("echo", number, countdown=DAY, task_id=f"twin {number // 8}", retries=1)

    # With a window, a completed job keeps its deduplication ID.
    shop.client.queues.set(shop.prefix + "celery", deduplication_window_ms=DAY * 1000)
    for twin in range(20):
        shop.send("echo", countdown=0.001, task_id=f"twin {twin}")
    shop.worker()
    eventually(lambda: shop.states() == ["completed"] * 20)

    with ThreadPoolExecutor(8) as threads:
        list(threads.map(publish, range(160)))

    assert shop.states()[20:] == ["delayed"] * 160


def test_revoke_cancels_jobs_whose_bodies_the_caller_may_not_decode(shop):
    ids = [shop.send("echo", countdown=DAY, serializer="pickle").id for _ in range(2)]
    shop.app.conf.accept_content = ["json"]
    shop.app.control.broadcast("terminate", arguments={"signal": "TERM", "task_id": ids})
    assert shop.states() == ["cancelled"] * 2


def test_a_task_that_publishes_waits_until_a_proxy_stops_failing(shop):
    statuses = [500, 404, 502, 521] * 2
    options = CONFIG["options"]
    upstream = httpx.Client(
        base_url=CONFIG["url"].split(",")[0],
        verify=ssl.create_default_context(cafile=options.get("ca_file")),
        timeout=None,
    )

    class Proxy(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers.get("content-length", 0)))
            if self.path.endswith("/jobs") and statuses:
                response = httpx.Response(statuses.pop(), content=b"")
            else:
                headers = {name: value for name, value in self.headers.items() if name.lower() != "host"}
                response = upstream.request(self.command, self.path, content=body, headers=headers)
            self.send_response(response.status_code)
            self.end_headers()
            self.wfile.write(response.content)

        do_GET = do_PUT = do_POST

    echo = shop.app.tasks["echo"]
    chained, retried = (echo.s(7) | echo.s()).delay(), shop.send("flaky", 0)
    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        url = f"http://127.0.0.1:{proxy.server_port}"
        shop.configure({"routing": False, "retry_timeout": 0}, broker_url=url, task_publish_retry=False)
        shop.worker()
        try:
            assert (chained.get(60), retried.get(60), statuses) == (7, 2, [])
        finally:
            proxy.shutdown()


def test_a_broadcast_is_stored_once_if_its_response_is_lost(shop, monkeypatch):
    send, lost = BlockingSession.send, []

    async def lose_first_response(session, url, request, timeout):
        response = await send(session, url, request, timeout)
        if request.target.endswith("/records") and not lost:
            lost.append(response.status)
            raise httpx.ReadError("the response was lost")
        return response

    monkeypatch.setattr(BlockingSession, "send", lose_first_response)
    shop.send("echo", queue="everyone")
    messages, _ = shop.app.connection().transport.broker.read("celery.control", "earliest")
    assert (lost, len(messages)) == ([200], 1)


@pytest.mark.parametrize("countdown", [None, DAY])
def test_a_task_is_stored_once_if_celery_repeats_its_publish(shop, monkeypatch, countdown):
    shop.configure({"retry_timeout": 0, "routing": False}, broker_url=CONFIG["url"].split(",")[0])
    shop.send("echo", "first")
    send, lost = BlockingSession.send, []

    async def lose_first_response(session, url, request, timeout):
        response = await send(session, url, request, timeout)
        if request.method == "POST" and not lost:
            lost.append(response.status)
            shop.send("echo", "other")
            raise httpx.ReadError("the response was lost")
        return response

    monkeypatch.setattr(BlockingSession, "send", lose_first_response)
    shop.send("echo", "repeated", countdown=countdown)
    assert (lost, len(shop.jobs())) == ([200], 3)


@pytest.fixture
def enqueues(shop, monkeypatch):
    """The number of jobs in each successful request of this process."""
    send, sizes = BlockingSession.send, []

    async def count(session, url, request, timeout):
        response = await send(session, url, request, timeout)
        if request.content and request.target.endswith(("/jobs", "/job-batches")) and response.status == 200:
            sizes.append(len(json.loads(request.content).get("jobs", [0])))
        return response

    monkeypatch.setattr(BlockingSession, "send", count)
    monkeypatch.setattr(_groups, "_HOLD_SECONDS", DAY)
    return sizes


def values(shop, queue="celery"):
    """Returns the first argument of each task, oldest first."""
    return [json.loads(job.payload["body"])[0][0] for job in shop.jobs(queue)]


def test_a_group_or_chord_is_stored_with_one_request_for_each_queue(shop, enqueues):
    shop.configure(task_send_sent_event=True)
    echo = shop.app.tasks["echo"]
    members = group(echo.s(n).set(queue="feeds" if n % 3 else "celery") for n in range(9)).delay()
    assert (enqueues, values(shop), values(shop, "feeds")) == ([3, 6], [0, 3, 6], [1, 2, 4, 5, 7, 8])
    total = chord([echo.s(9), echo.s(10) | echo.s(), echo.s(11)])(echo.s())
    assert enqueues[2:] == [3]
    shop.worker()
    eventually(lambda: members.ready() and total.ready())
    assert ([each.result for each in members.results], total.result) == ([*range(9)], [9, 10, 11])
    broker = shop.app.connection().transport.broker
    eventually(lambda: len(broker.read("celery.events", "earliest")[0]) >= 12)


def test_a_large_group_is_split_and_keeps_its_order(shop, enqueues, monkeypatch):
    monkeypatch.setattr(_groups, "BATCH_ITEMS_MAX", 3)
    echo = shop.app.tasks["echo"]
    group(echo.s("x" * 2**21 if n == 4 else n) for n in range(7)).delay()
    assert enqueues == [3, 1, 1, 2]
    jobs = [shop.client.jobs.get(job.queue, job.id) for job in shop.jobs()]
    assert [job.payload["headers"]["group_index"] for job in jobs] == [*range(7)]


def test_other_tasks_that_a_group_publishes_are_stored_at_once_and_in_order(shop, enqueues):
    echo = shop.app.tasks["echo"]
    stored = []

    def publish(body, **_):
        if body[0] == (2,):
            shop.send("echo", "other")
            stored.extend(values(shop))

    signals.before_task_publish.connect(publish)
    try:
        group(echo.s(0), echo.s(1), echo.s(2), chord([echo.s(3), echo.s(4)], echo.s()), echo.s(5)).delay()
    finally:
        signals.before_task_publish.disconnect(publish)
    assert (stored, values(shop)) == ([0, 1, "other"], [0, 1, "other", 2, 3, 4, 5])


def test_a_member_is_stored_before_its_signal(shop, enqueues):
    stored = []

    def count(**_):
        stored.append(len(shop.jobs()))

    signals.after_task_publish.connect(count)
    try:
        group(shop.app.tasks["echo"].s(n) for n in range(3)).delay()
    finally:
        signals.after_task_publish.disconnect(count)
    assert stored == [1, 2, 3]


def test_the_members_of_a_slow_generator_do_not_wait_for_its_end(shop, enqueues, monkeypatch):
    monkeypatch.setattr(_groups, "_HOLD_SECONDS", -1)
    group(shop.app.tasks["echo"].s(n) for n in range(3)).delay()
    assert enqueues == [1, 1, 1]


def test_a_group_raises_the_errors_of_a_publish(shop, enqueues):
    echo = shop.app.tasks["echo"]
    with pytest.raises(EncodeError):
        group(echo.s(0), echo.s(1), echo.s(object()), echo.s(3)).delay()
    with pytest.raises(PayloadTooLargeError):
        group(echo.s(2), echo.s("x" * 2**24), echo.s(3)).delay()
    with pytest.raises(InvalidRequestError, match="the maximum is 366"):
        group(echo.s(3), echo.s(4).set(countdown=400 * DAY)).delay()
    shop.send("echo", 5)
    assert values(shop) == [0, 1, 2, 5]


@pytest.mark.parametrize("retry", [True, False])
def test_a_group_is_stored_once_if_its_response_is_lost(shop, enqueues, monkeypatch, retry):
    shop.configure({"retry_timeout": 0, "routing": False}, broker_url=CONFIG["url"].split(",")[0])
    shop.send("echo", 0)
    send, lost = BlockingSession.send, []

    async def lose_first_response(session, url, request, timeout):
        response = await send(session, url, request, timeout)
        if request.method == "POST" and not lost:
            lost.append(response.status)
            raise httpx.ReadError("the response was lost")
        return response

    monkeypatch.setattr(BlockingSession, "send", lose_first_response)
    with nullcontext() if retry else pytest.raises(OperationalError):
        group(shop.app.tasks["echo"].s(n) for n in (1, 2)).apply_async(retry=retry)
    assert (enqueues, values(shop)) == ([1, 2, 2] if retry else [1, 2], [0, 1, 2])


def test_revoke_finds_the_members_of_a_group_that_share_a_task_id(shop, enqueues):
    twin = shop.app.tasks["echo"].s().set(countdown=DAY, task_id=f"twin of {shop.prefix}")
    group(twin.clone() for _ in range(5)).delay()
    shop.app.control.revoke(f"twin of {shop.prefix}")
    assert shop.states() == ["cancelled"] * 3 + ["delayed"] * 2


def test_the_statistics_of_a_worker_omit_its_credentials(shop):
    shop.configure({"token": "secret"})
    connection = shop.app.connection()
    assert connection.transport.lease == connection.info()["transport_options"]["lease"]
    assert "secret" not in str(connection.info())
    assert connection.clone().transport.broker.options["token"] == "secret"


def test_an_eta_without_a_time_zone_is_in_utc_and_protocol_1_makes_jobs(shop):
    moment = (datetime.now(timezone.utc) + timedelta(days=1)).replace(microsecond=0)
    for eta in (moment.replace(tzinfo=None), str(moment), datetime(1960, 1, 1)):
        shop.send("echo", eta=eta)
    assert [job.due_at for job in shop.jobs()[:2]] == [moment, moment]
    shop.configure(task_protocol=1, task_default_delivery_mode=1)
    shop.send("echo")
    assert shop.states() == ["delayed", "delayed", "waiting", "waiting"]


def test_a_killed_worker_loses_only_the_task_that_it_has_acknowledged(shop):
    shop.configure(worker_prefetch_multiplier=1)
    shop.hold("early")
    first = shop.worker("--queues", "celery")
    eventually(lambda: shop.starts() == ["early"])
    shop.hold("late", "hold_late", queue="feeds")
    shop.hold("prefetched", is_held=False)
    # The worker prefetches the second job only after it has acknowledged the first.
    eventually(lambda: shop.states() == ["running", "running"])
    second = shop.worker("--queues", "feeds")
    first.kill()
    eventually(lambda: shop.states() == ["failed", "waiting"] and shop.starts() == ["early", "late"])

    os.killpg(second.pid, signal.SIGKILL)
    shop.let_go()
    shop.worker()

    eventually(
        lambda: shop.states() == ["failed", "completed"] and shop.jobs("feeds")[0].state == "completed"
    )
    assert sorted(shop.starts()) == ["early", "late", "late", "prefetched"]


def test_priorities_and_routes(shop):
    for priority in (1, 9, 255, 10):
        shop.hold(f"p{priority}", is_held=False, priority=priority)
    for priority in (-1, 256, 1.5, "high"):
        with pytest.raises(InvalidRequestError, match="an integer from 0 to 255"):
            shop.send("echo", priority=priority)
    shop.send("echo", exchange="topics", routing_key="feed.import", queue="feeds")
    shop.send("echo", queue="mail:high priority")
    with pytest.raises(InvalidRequestError, match="no declared queue receives routing key 'lost'"):
        shop.send("echo", exchange="topics", routing_key="lost")
    with pytest.raises(PayloadTooLargeError, match="raise service.value.bytes.max, or pass a reference"):
        shop.send("echo", "x" * 2**24)
    shop.worker()

    eventually(lambda: len(shop.starts()) == 4)
    assert shop.starts() == ["p255", "p10", "p9", "p1"]

    def completed():
        return [queue.counts.completed for queue in shop.client.queues.list(prefix=shop.prefix)]

    eventually(lambda: completed() == [4, 1, 1])
    assert shop.app.control.ping(timeout=60, limit=1) == [{"worker0@test": {"ok": "pong"}}]


def test_an_option_of_another_transport_is_logged_once(shop, caplog):
    shop.configure({"global_keyprefix": "shop:", "max_retries": 3})
    for _ in range(2):
        shop.app.connection().connect()
    assert [message for message in caplog.messages if "visibility_timeout" not in message] == [
        "Millrace ignores global_keyprefix in broker_transport_options: use queue_name_prefix"
    ]


def test_purge_count_and_the_priority_order_of_redis(shop):
    shop.configure({"reverse_priorities": True})
    shop.send("echo")
    shop.send("echo", priority=255, countdown=DAY)
    assert [job.priority for job in shop.jobs()] == [9, -246]
    with shop.app.connection() as connection:
        assert connection.default_channel.queue_declare("celery", passive=True).message_count == 1
        with pytest.raises(connection.channel_errors):
            connection.default_channel.queue_declare("missing", passive=True)
    due = shop.send("echo", '"eta":null', countdown=-1)
    shop.client.jobs.enqueue(shop.prefix + "celery", {"args": [7]}, name="echo")
    assert shop.app.control.purge() == 2
    assert shop.states() == ["delayed", "waiting"]
    assert shop.jobs()[1].payload["headers"]["id"] == due.id


def test_large_tasks_are_listed_revoked_and_spared_by_purge(shop):
    large = "x" * 600_000
    due, delayed = (shop.send("echo", large, countdown=countdown) for countdown in (-1, DAY))
    plain = shop.send("echo", large)

    listed = shop.app.connection().channel().client.lrange("celery", 0, -1)
    assert {json.loads(text)["headers"]["id"] for text in listed} == {due.id, plain.id}
    assert shop.app.control.purge() == 1
    delayed.revoke()
    assert (shop.states(), delayed.state) == (["waiting", "cancelled"], "REVOKED")


def test_a_task_starts_only_after_its_acknowledgement_is_stored(shop):
    shop.hold("running")
    shop.hold("prefetched", is_held=False)
    worker = shop.worker("--queues", "celery")
    eventually(lambda: shop.starts() == ["running"] and shop.states() == ["running"] * 2)
    os.kill(relay_of(worker), signal.SIGSTOP)

    shop.let_go()

    eventually(lambda: shop.states()[1] == "waiting")
    assert shop.starts() == ["running"]
    os.kill(relay_of(worker), signal.SIGCONT)
    eventually(lambda: shop.states()[1] == "completed")
    assert shop.starts() == ["running", "prefetched"]


def test_tasks_that_have_not_started_are_listed_as_on_redis(shop):
    shop.configure(worker_prefetch_multiplier=1)
    shop.hold("running")
    prefetched, waiting = (shop.send("echo").id for _ in range(2))
    shop.worker()
    eventually(lambda: shop.starts() and [job.prefetched for job in shop.jobs()] == [None, True, None])

    client = shop.app.connection().channel().client
    assert [json.loads(text)["headers"]["id"] for text in client.lrange("celery", 0, -1)] == [
        waiting,
        prefetched,
    ]
    assert (client.llen("celery"), client.llen("none"), client.lrange("none", 0, -1)) == (1, 0, [])


def test_the_timeout_of_a_queue_does_not_count_prefetched_time(shop):
    shop.client.queues.set(shop.prefix + "celery", timeout_ms=1000)
    shop.hold("slow")
    shop.hold("early", is_held=False)
    shop.hold("late", "hold_late", is_held=False)
    shop.worker()
    eventually(lambda: shop.states()[0] == "failed")

    shop.let_go()

    eventually(lambda: shop.states() == ["failed", "completed", "completed"])
    assert [(job.error_type, job.attempt) for job in shop.jobs()] == [("JobTimeout", 1), (None, 1), (None, 1)]
    assert sorted(shop.starts()) == ["early", "late", "slow"]


def test_an_ignored_result_is_not_stored_and_only_a_stored_failure_expires(shop):
    shop.send("secret")
    shop.send("echo", 1, ignore_result=True)
    shop.send("explode")
    shop.send("secret", True)
    shop.app.send_task("unknown")
    worker = shop.worker()
    eventually(lambda: shop.states() == ["completed"] * 2 + ["failed"] * 3)
    results = [shop.client.jobs.get(job.queue, job.id).result for job in shop.jobs()[:2]]
    assert results == [{"state": "SUCCESS"}] * 2
    worker.kill()
    shop.configure(result_backend=None)
    shop.worker()
    shop.send("explode", queue="celery")
    eventually(lambda: shop.states()[5:] == ["failed"])

    shop.client.queues.set(shop.prefix + "celery", retention_ms=0)

    eventually(lambda: [job.name for job in shop.jobs()] == ["secret", "unknown", "explode"])


def test_an_acknowledgement_without_an_outcome_does_not_complete_a_job(shop):
    shop.send("echo")
    with shop.app.connection() as connection:
        queues = [shop.app.amqp.queues["celery"]]
        with connection.Consumer(queues, callbacks=[lambda _, message: message.ack()]):
            connection.drain_events(timeout=60)
    eventually(lambda: [(job.state, job.error_type) for job in shop.jobs()] == [("cancelled", "OutcomeUnknown")])


def test_the_jobs_of_a_batch_show_its_outcome(shop):
    pytest.importorskip("celery_batches")
    for label in "ab":
        shop.hold(label, "batch", is_held=False)
    for _ in range(2):
        shop.send("batch", str(shop.directory / "missing" / "log"), "c")
    shop.worker()
    eventually(lambda: shop.states() == ["completed"] * 2 + ["failed"] * 2)
    assert (shop.starts(), shop.jobs()[3].error_type) == (["a", "b"], "FileNotFoundError")


def test_a_chord_continues_when_its_failed_members_are_retried(shop):
    echo, needs, file = shop.app.tasks["echo"], shop.app.tasks["needs"], shop.directory / "file"
    total = chord([needs.s(str(file), 0), echo.s(1), needs.s(str(file), 2) | echo.s()])(echo.s())
    lost = chord([needs.s(str(file), 3), echo.s(4)])(echo.s())
    shop.worker()
    for each in (total, lost):
        with pytest.raises((ChordError, FileNotFoundError)):
            each.get(60)
    eventually(lambda: sorted(shop.states()) == ["completed"] * 2 + ["failed"] * 3)
    backend = shop.app.backend
    backend.client.delete(*(backend.get_key_for_group(lost.parent.id, key) for key in (".j", ".s")))
    file.touch()

    for job in shop.jobs(state="failed"):
        shop.client.jobs.retry(job.queue, job.id)

    eventually(lambda: backend.get_task_meta(total.id, cache=False)["result"] == [0, 1, 2])
    eventually(lambda: [job.error_type for job in shop.jobs(state="failed")] == ["ChordError"])
