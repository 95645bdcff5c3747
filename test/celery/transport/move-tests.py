"""`celery move-from-redis`. `CELERY_TEST` also holds `redis`, the URL of a Redis server."""

import json
from types import SimpleNamespace

import pytest
from celery import chord
from celery.bin.celery import celery
from click.testing import CliRunner
from conftest import CONFIG, eventually
from kombu import Consumer, pools
from redis import Redis
from shop import create_app

from millrace import UnavailableError
from millrace.celery._broker import Broker

URL = CONFIG["redis"]
RESULTS = ("--results", URL)
DAY = 86_400


@pytest.fixture
def redis():
    with Redis.from_url(URL) as client:
        client.flushall()
        pools.reset()  # A connection remembers the bindings that it has declared.
        yield client


def on_redis(**options):
    return {
        "broker_transport": "redis",
        "broker_url": URL,
        "result_backend": URL,
        "broker_transport_options": options,
    }


def move(shop, *args):
    """Returns the command's exit code and output."""
    command = celery.commands["move-from-redis"]
    result = CliRunner().invoke(command, args, obj=SimpleNamespace(app=shop.app), catch_exceptions=False)
    return result.exit_code, result.output


def leave_unacknowledged(app, count):
    """Takes messages as a worker does that is then killed."""
    connection = app.connection()
    channel = connection.channel()
    with Consumer(channel, [app.amqp.queues["celery"]], on_message=lambda _: None, prefetch_count=count):
        for _ in range(count):
            connection.drain_events(timeout=60)
    channel.qos._delivered.clear()


def ids_of(jobs):
    return [job.payload["headers"]["id"] for job in jobs]


@pytest.mark.parametrize(
    "options", [{}, {"global_keyprefix": "[a]*", "sep": ":", "priority_steps": [*range(10)]}]
)
def test_it_moves_each_queue_and_priority_in_order(shop, redis, options):
    old = create_app(on_redis(**options))
    send = old.tasks["echo"].apply_async
    later = send(countdown=DAY)
    plain = [send([f"thé {number}"]) for number in range(105)]
    leave_unacknowledged(old, 4)
    low = send([b"\xff"], serializer="pickle", compression="zlib", priority=7)
    others = [send(queue="feeds", routing_key="feed.x"), send(queue="unlisted")]
    foreign = options.get("global_keyprefix", "") + "log"
    redis.rpush(foreign, *[b"\xff", "[]", "{}"] * 50)

    code, output = move(shop, URL, *RESULTS, "--options", json.dumps(options))

    assert code == 0, output
    assert "moved 107 tasks to the queue celery\n" in output
    jobs = shop.jobs()
    assert ids_of(jobs) == [each.id for each in (later, *plain, low)]
    assert [(job.state, job.priority) for job in jobs] == [
        ("delayed", 9),
        *[("waiting", 9)] * 105,
        ("waiting", 2),
    ]
    assert ids_of(shop.jobs("feeds") + shop.jobs("unlisted")) == [each.id for each in others]
    assert ids_of(shop.jobs(search=" 104")) == [plain[-1].id]
    assert [key for key in redis.keys() if b"_kombu" not in key] == [foreign.encode()]
    assert redis.llen(foreign) == 150


@pytest.mark.parametrize("is_stored", [False, True])
def test_an_interrupted_move_loses_and_repeats_nothing(shop, redis, monkeypatch, is_stored):
    old = create_app(on_redis())
    sent = [old.tasks["echo"].apply_async(countdown=countdown).id for countdown in (DAY, None, None, DAY)]
    leave_unacknowledged(old, 2)
    enqueue = Broker.enqueue

    def interrupt(broker, queue, jobs, key):
        is_last = jobs[-1]["payload"]["headers"]["id"] == last
        if is_stored or not is_last:
            enqueue(broker, queue, jobs, key)
        if is_last:
            raise UnavailableError("the connection was lost")

    with monkeypatch.context() as patch:
        patch.setattr(Broker, "enqueue", interrupt)
        for last in sent:
            code, output = move(shop, URL, *RESULTS)
            assert (code, "run it again: the connection was lost" in output) == (1, True)
            if last == sent[1]:
                old.connection().channel().qos.restore_by_tag(redis.hkeys("unacked")[0])

    assert move(shop, URL, *RESULTS)[0] == 0
    assert "found no tasks" in move(shop, URL, *RESULTS)[1]
    assert ids_of(shop.jobs()) == sent


def test_chords_and_chains_continue_after_the_old_workers_have_stopped(shop, redis):
    shop.configure(**on_redis())
    echo = shop.app.tasks["echo"]
    members = [echo.s(1), echo.s(2).set(queue="feeds", countdown=0.01)]
    joined = chord(members)(echo.s())
    pickled = echo.s().set(queue="feeds", serializer="pickle", compression="zlib")
    chained = (echo.s(b"\xff").set(serializer="pickle") | pickled | echo.s()).delay()
    worker = shop.worker("--queues", "celery")
    eventually(lambda: redis.llen("feeds") == 2 and redis.keys("*.j"))
    shop.configure(result_backend_transport_options={"global_keyprefix": shop.prefix})
    code, output = move(shop, URL, *RESULTS)
    assert (code, "workers still use this Redis" in output) == (1, True)
    worker.terminate()
    worker.wait()

    assert shop.celery("move-from-redis", URL, *RESULTS).wait() == 0

    assert 0 < shop.app.backend.client.ttl(shop.app.backend.get_key_for_task(joined.parent[0].id)) <= DAY
    shop.worker()
    assert shop.app.AsyncResult(joined.id).get(60) == [1, 2]
    assert shop.app.AsyncResult(chained.id).get(60) == b"\xff"


def test_it_copies_the_parts_of_a_large_chord(shop, redis):
    parts = [str(number).encode() for number in range(17_000)]
    ordered, plain, members = (f"celery-taskset-meta-{shop.prefix}{kind}" for kind in "jls")
    redis.zadd(ordered, {part: int(part) for part in parts})
    redis.rpush(plain, *parts)
    redis.sadd(members, *parts)
    redis.expire(ordered, DAY)

    code, output = move(shop, URL, *RESULTS)

    assert code == 0, output
    new = shop.app.backend.client
    assert new.zrange(ordered, 0, -1) == new.lrange(plain, 0, -1) == parts
    assert (new.scard(members), 0 < new.ttl(ordered) <= DAY) == (len(parts), True)


def test_it_reports_the_tasks_that_it_leaves(shop, redis):
    send = create_app(on_redis()).tasks["echo"].apply_async
    send(countdown=400 * DAY)
    moved = send()
    create_app(on_redis(global_keyprefix="other:")).tasks["echo"].delay()

    code, output = move(shop, URL, *RESULTS)

    assert code == 1
    assert "left 1 tasks in the key 'celery'" in output
    assert (
        "left 1 tasks in the key 'other:celery': the key is not their queue; set global_keyprefix" in output
    )
    assert (ids_of(shop.jobs()), redis.llen("celery"), redis.llen("other:celery")) == ([moved.id], 1, 1)


def test_it_rejects_wrong_arguments(shop, redis):
    for args, error in [
        (["old.example", *RESULTS], "must be Redis URLs"),
        ([URL, "--results", "rpc://"], "must be Redis URLs"),
        ([URL], "pass --results"),
        ([URL, *RESULTS, "--options", "a=b"], "Invalid value for '--options'"),
        ([URL, *RESULTS, "--options", "[]"], "must be a JSON object"),
        ([URL + "x", *RESULTS], "Database is int"),
    ]:
        code, output = move(shop, *args)
        assert (code > 0, error in output) == (True, True), output
    assert move(shop, URL, "--results", "none")[0] == 0
    shop.configure(**on_redis())
    assert "does not use Millrace" in move(shop, URL, *RESULTS)[1]
