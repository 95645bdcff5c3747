"""Leases, shutdown, remote control and monitoring. These tests run nightly, with each pool."""

import json
import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from urllib.request import urlopen

import pytest
from conftest import CONFIG, LEASE_SECONDS, eventually, relay_of
from kombu.exceptions import OperationalError
from kombu.serialization import register

from millrace import AuthenticationError


def test_a_task_that_holds_the_gil_for_two_leases_runs_once(shop):
    result = shop.send("hold_gil", 2 * LEASE_SECONDS)
    shop.worker()
    result.get(60)
    eventually(lambda: shop.states() == ["completed"])
    assert len(shop.client.jobs.get(shop.prefix + "celery", shop.jobs()[0].id).attempts) == 1


def test_a_warm_shutdown_finishes_the_running_task_and_returns_the_others(shop):
    for label in "abc":
        shop.hold(label)
    worker = shop.worker()
    eventually(lambda: shop.starts() == ["a"] and shop.states() == ["running"] * 3)
    relay = relay_of(worker)

    # Like systemd, signal every process that does not belong to Celery's pool.
    for process in (relay, worker.pid):
        os.kill(process, signal.SIGTERM)
    if CONFIG["pool"] in ("prefork", "threads"):
        eventually(lambda: shop.states() == ["running", "waiting", "waiting"])
    shop.let_go()

    assert worker.wait(60) == 0
    assert shop.states() == ["completed"] * len(shop.starts()) + ["waiting"] * (3 - len(shop.starts()))
    assert all(job.attempt == 0 for job in shop.jobs(state="waiting"))
    assert not os.path.exists(f"/proc/{relay}")


def test_a_prefetched_task_does_not_start_while_the_state_of_its_lease_is_unknown(shop):
    running = shop.hold("running")
    shop.hold("prefetched", is_held=False)
    worker = shop.worker("--queues", "celery")
    eventually(lambda: shop.starts() == ["running"] and shop.states() == ["running"] * 2)
    os.kill(relay_of(worker), signal.SIGSTOP)
    eventually(lambda: shop.states()[1] == "waiting")

    shop.let_go()

    running.get(60)
    shop.client.jobs.cancel(shop.prefix + "celery", shop.jobs()[1].id)
    os.kill(relay_of(worker), signal.SIGCONT)
    eventually(lambda: shop.app.control.inspect(limit=1).reserved() == {"worker0@test": []})
    eventually(lambda: shop.app.control.inspect(limit=1).active() == {"worker0@test": []})
    assert shop.starts() == ["running"]


@pytest.mark.parametrize("name", ["leave", *(["end_greenlet"] if CONFIG["pool"] == "gevent" else [])])
def test_a_task_that_exits_fails_its_job(shop, name):
    shop.send(name)
    shop.worker()
    eventually(lambda: shop.states() == ["failed"])


def test_a_prefetched_task_does_not_start_after_its_job_was_cancelled_or_lost(shop):
    shop.configure(worker_prefetch_multiplier=3)
    shop.hold("running", "hold_late")
    shop.hold("lost", is_held=False)
    worker = shop.worker("--queues", "celery")
    eventually(lambda: shop.starts() == ["running"] and shop.states() == ["running"] * 2)
    relay = relay_of(worker)
    os.kill(relay, signal.SIGSTOP)
    eventually(lambda: shop.states() == ["waiting"] * 2)
    for job in shop.jobs():
        shop.client.jobs.cancel(job.queue, job.id)
    os.kill(relay, signal.SIGCONT)
    # With this prefetch limit, the relay takes three more jobs only after it has dropped the others.
    for _ in range(3):
        shop.send("echo")
    eventually(lambda: shop.states()[2:] == ["running"] * 3)

    shop.let_go()

    eventually(lambda: shop.states()[2:] == ["completed"] * 3)
    assert shop.starts() == ["running"]


def test_a_worker_goes_on_after_its_relay_was_killed_or_its_queue_deleted(shop):
    worker = shop.worker()
    assert shop.send("echo", 1).get(60) == 1
    os.kill(relay_of(worker), signal.SIGKILL)
    assert shop.send("echo", 2).get(60) == 2
    shop.client.queues.delete(shop.prefix + "celery")
    assert shop.send("echo", 3).get(60) == 3


@pytest.mark.skipif(sys.version_info < (3, 11), reason="PYTHONSAFEPATH is new in Python 3.11")
def test_a_file_in_the_working_directory_does_not_hide_a_standard_module(shop):
    (shop.directory / "email.py").touch()
    shop.celery("--workdir", str(shop.directory), "worker", "--pool", CONFIG["pool"], "--without-mingle")
    assert shop.send("echo", 1).get(60) == 1


@pytest.mark.skipif(CONFIG["pool"] == "solo", reason="this pool reads no commands during a task")
def test_a_task_that_is_revoked_while_it_runs_leaves_no_retry_or_next_step(shop):
    retrying = shop.hold("retrying", "hold_and_retry")
    step = shop.app.tasks["echo"].si().set(countdown=86_400)
    shop.hold("first", link=step.clone(task_id=f"step of {shop.prefix}"))
    shop.worker(concurrency=2)
    eventually(lambda: len(shop.starts()) == 2)
    shop.app.control.revoke([retrying.id, f"step of {shop.prefix}"], reply=True, limit=1, timeout=60)

    shop.let_go()

    eventually(lambda: shop.states() == ["cancelled", "completed", "cancelled", "cancelled"])
    eventually(lambda: retrying.state == "REVOKED")


@pytest.mark.skipif("token" not in CONFIG["options"], reason="needs an API key")
def test_a_worker_hides_its_key_and_goes_on_without_a_queue_that_it_may_not_read(shop):
    # The key covers only the queues whose names start with `shop-`.
    shop.configure({"queue_name_prefix": "shop"}, worker_enable_remote_control=False)
    result = shop.send("echo", 1, queue=f"-{shop.prefix}")
    worker = shop.celery(
        "worker", "--pool", CONFIG["pool"], "-c1", f"--queues=-{shop.prefix},forbidden", stderr=subprocess.PIPE
    )
    assert any(b"cannot consume queue shopforbidden" in line for line in worker.stderr)
    assert (result.get(60), shop.send("echo", 2, queue=f"-{shop.prefix}").get(60)) == (1, 2)
    assert shop.worker("--queues", "forbidden").wait(60) == 1

    shop.configure()
    shop.worker()
    statistics = eventually(lambda: shop.app.control.inspect(limit=1).stats())
    assert CONFIG["options"]["token"] not in json.dumps(statistics)


def test_the_long_poll_of_an_only_queue_ends_when_the_queues_change(shop):
    shop.configure({"lease": 600})
    worker = shop.worker("--queues", "celery")
    assert shop.send("echo", 1).get(60) == 1
    shop.app.control.add_consumer("added", reply=True, limit=1, timeout=60)
    assert shop.send("echo", 2, queue="added").get(60) == 2
    shop.app.control.cancel_consumer("celery", reply=True, limit=1, timeout=60)
    shop.send("echo", 3)
    assert shop.send("echo", 4, queue="added").get(60) == 4
    relay = relay_of(worker)

    worker.terminate()

    assert (worker.wait(60), os.path.exists(f"/proc/{relay}")) == (0, False)
    assert [(job.state, job.attempt) for job in shop.jobs()] == [("completed", 1), ("waiting", 0)]


def test_remote_control_and_broadcasts(shop):
    shop.worker("--queues", "everyone")
    shop.wait_for_workers(1)
    revoked = shop.send("echo", queue="added")
    shop.app.control.revoke(revoked.id, reply=True, limit=1, timeout=60)
    shop.worker("--queues", "everyone", has_mingle=True)
    shop.wait_for_workers(2)

    shop.app.control.add_consumer("added", destination=["worker1@test"])
    eventually(lambda: shop.jobs("added")[0].state == "cancelled")

    shop.hold("all", is_held=False, queue="everyone")
    eventually(lambda: shop.starts() == ["all", "all"])
    ping = shop.celery("inspect", "ping", "--json", "--timeout", "5", stdout=subprocess.PIPE)
    assert sorted(json.loads(ping.communicate()[0])) == ["worker0@test", "worker1@test"]


@pytest.mark.skipif(CONFIG["pool"] != "prefork", reason="only the prefork pool has these features")
def test_time_limits_termination_and_lost_children(shop):
    shop.hold("limited", time_limit=1)
    terminated = shop.hold("terminated")
    shop.worker()
    eventually(lambda: "terminated" in shop.starts())
    eventually(lambda: shop.app.control.inspect(limit=1).active()["worker0@test"])
    terminated.revoke(terminate=True)
    eventually(lambda: shop.states() == ["failed", "cancelled"])
    shop.hold("killed")
    eventually(lambda: "killed" in shop.starts())
    [active] = eventually(lambda: shop.app.control.inspect(limit=1).active()["worker0@test"])
    os.kill(active["worker_pid"], signal.SIGKILL)
    eventually(lambda: shop.states() == ["failed", "cancelled", "failed"])
    assert [job.error_type for job in shop.jobs()] == [
        "TimeLimitExceeded",
        "TaskRevokedError",
        "WorkerLostError",
    ]


@pytest.mark.parametrize("is_persistent", [False, True])
def test_the_rpc_result_backend(shop, is_persistent):
    shop.configure(result_backend="rpc://", result_persistent=is_persistent)
    polled, awaited = shop.send("echo", 1), shop.send("echo", 2)
    shop.worker()
    eventually(polled.ready)
    assert (polled.result, awaited.get(60)) == (1, 2)
    assert shop.send("echo", 3).get(60) == 3
    # The backend never closes its consumer. In a web server, each thread or greenlet has one.
    eventually(lambda: all(thread.name != "millrace" for thread in threading.enumerate()))
    assert shop.send("echo", 4).get(60) == 4


def test_flower_shows_workers_and_tasks(shop):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
    os.environ["FLOWER_UNAUTHENTICATED_API"] = "true"
    shop.worker("--task-events")
    shop.celery("flower", "--address=127.0.0.1", f"--port={port}")

    def get(route):
        with suppress(OSError), urlopen(f"http://127.0.0.1:{port}/api/{route}") as response:
            return json.load(response)
        return {}

    eventually(lambda: get("workers?status=1").get("worker0@test"))
    assert eventually(lambda: get("workers?refresh=1").get("worker0@test", {}).get("registered"))
    failed = shop.send("explode")
    eventually(lambda: get("tasks").get(failed.id, {}).get("state") == "FAILURE")
    assert get("tasks")[failed.id]["name"] == "explode"


def test_a_health_check_fails_without_a_broker_or_with_a_wrong_key(shop):
    if "token" in CONFIG["options"]:
        shop.configure({"token": "mr_wrong"})
        with pytest.raises(AuthenticationError):
            shop.send("echo")
        assert shop.worker().wait(60) == 1
    shop.configure(broker_url="http://127.0.0.1:1;http://127.0.0.1:2", broker_connection_timeout=0.2)
    with pytest.raises(OperationalError, match="127.0.0.1:2"):
        shop.app.connection().ensure_connection(max_retries=1, interval_start=0)


def test_a_broker_that_hangs_does_not_hide_the_others(shop):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        urls = f"http://127.0.0.1:{silent.getsockname()[1]},{CONFIG['url']}"
        shop.configure(broker_url=urls, broker_connection_timeout=2)
        assert shop.app.connection().transport.establish_connection()


def test_a_task_does_not_wait_for_another_cluster(shop):
    result = shop.send("connect", "http://127.0.0.1:1")
    shop.worker()
    with pytest.raises(OperationalError):
        result.get(60)


def test_remote_control_works_if_the_sender_cannot_decode_its_own_commands(shop):
    def reject(_):
        raise ValueError("unknown certificate")

    # Like Celery's signing serializer, in a process that trusts only the certificates of workers.
    register("signed", json.dumps, reject, "application/x-signed")
    shop.configure(task_serializer="signed")
    shop.app.control.revoke("unknown")


def test_events_arrive_in_order_although_their_process_has_exited(shop):
    script = """
from shop import app
with app.events.default_dispatcher() as dispatcher:
    for number in range(2500):
        dispatcher.send("shop-sold", number=number)"""
    numbers = []
    environment = {**os.environ, "SETTINGS": json.dumps(shop.settings)}

    def publish(*_, **__):
        subprocess.run([sys.executable, "-c", script], env=environment, check=True)

    with shop.app.connection() as connection:
        handlers = {"shop-sold": lambda event: numbers.append(event["number"])}
        receiver = shop.app.events.Receiver(connection, handlers=handlers)
        receiver.on_consume_ready = publish
        receiver.capture(limit=2500, timeout=60, wakeup=False)
    assert numbers == list(range(2500))
