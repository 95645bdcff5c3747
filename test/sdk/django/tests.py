"""Tests the project in docs/guides/django.md. python.test.ts starts its broker and worker."""

from contextlib import suppress
from datetime import timedelta
from json import JSONDecodeError
from unittest.mock import patch

import django
import pytest
from django.core.management import call_command
from django.db import connection, transaction
from django.db.models import TextChoices
from django.test import TestCase
from django.utils import timezone

from millrace import InvalidRequestError, JobFailedError
from millrace.__main__ import main
from millrace.testing import FakeBroker

django.setup()
call_command("migrate", verbosity=0)

from checks.tasks import client, describe, django_queries, flaky, repeat, sdk_queries, succeed_later
from django_tasks.exceptions import TaskResultDoesNotExist
from search.tasks import on_profile_saved
from shop.accounts import sign_up
from shop.customers import add_seat
from shop.tasks import report
from shop.tests import SignUpTest as SignUpTest

client.queues.set("default", retry={"delay_ms": 0})


def finish(result):
    queue, key = result.id.split(":")
    job = client.jobs.wait_for(queue, client.jobs.find(queue, key).id, timeout=30)
    result.refresh()
    return job


def test_a_job_is_stored_on_commit_with_its_options():
    with transaction.atomic():
        result = sign_up("ann")
        with pytest.raises(TaskResultDoesNotExist):
            result.refresh()
    job = finish(result)
    assert (result.return_value, result.attempts) == ("Welcome, ann", 1)
    assert (job.name, job.retry, job.timeout_ms) == ("shop.tasks.welcome", {"attempts": 5}, 60_000)
    assert job.attempts[0].log == "RUNNING\nSUCCESSFUL"


def test_a_rollback_discards_only_its_own_jobs():
    with transaction.atomic():
        on_profile_saved(1)
        with suppress(KeyError), transaction.atomic():
            result = sign_up("bob")
            on_profile_saved(2)
            raise KeyError
    with pytest.raises(TaskResultDoesNotExist):
        result.refresh()
    assert [client.jobs.cancel_by_deduplication_id("default", f"reindex:{id}") for id in (1, 2)] == [
        True,
        False,
    ]


@pytest.mark.parametrize("index", [0, 1], ids=["sync", "async"])
def test_a_lost_connection_fails_no_later_attempt(index):
    for _ in range(4):
        assert finish(django_queries[index].enqueue()).attempt == 1
        sdk_queries[index].options(retry={"attempts": 1}).enqueue().result(30)


def test_a_result_has_the_errors_of_its_attempts():
    finish(result := flaky.enqueue())
    assert result.return_value == result.id
    assert [error.exception_class for error in result.errors] == [KeyError, JSONDecodeError]
    assert "in flaky" in result.errors[0].traceback


def test_a_task_sees_its_enqueue_time_and_attempt_limit():
    job = finish(result := describe.enqueue())
    assert result.return_value == [job.enqueued_at.timestamp(), 3]


def test_a_dropped_result_differs_from_none():
    assert succeed_later.enqueue(True).result(30) is None
    with pytest.raises(JobFailedError, match="completed, but its result was dropped"):
        succeed_later.enqueue(False).result(30)


def test_a_dropped_return_value_is_an_error():
    finish(result := repeat.enqueue("x", 17_000_000))
    for each in (result, repeat.get_result(result.id)):
        with pytest.raises(JobFailedError, match="result was dropped"):
            _ = each.return_value


def test_arguments_follow_the_json_rules_of_django():
    finish(result := repeat.enqueue((TextChoices("Size", "LARGE").LARGE,), 2))
    assert result.return_value == ["LARGE", "LARGE"]
    with pytest.raises(InvalidRequestError, match="keys must be strings"):
        repeat.enqueue([{1: "a"}], 2)


def test_a_task_for_a_time_in_the_past_runs_now():
    finish(result := repeat.using(run_after=timezone.now() - timedelta(days=400)).enqueue("x", 2))
    assert result.return_value == "xx"


def test_using_sets_the_queue_priority_and_delay():
    result = report.using(queue_name="default", priority=-50, run_after=timezone.now() + timedelta(1)).enqueue(
        3
    )
    job = client.jobs.find(*result.id.split(":"))
    assert (job.queue, job.priority, job.state) == ("default", -50, "delayed")
    client.jobs.promote(job.queue, job.id)
    assert finish(result).result == "report for 3 days"


@pytest.mark.parametrize("id", ["", "default:", "default:7", "other:" + "0" * 32])
def test_an_unknown_result_does_not_exist(id):
    with pytest.raises(TaskResultDoesNotExist):
        report.get_result(id)


class OutboxTest(TestCase):
    def setUp(self):
        options = patch.dict(report.get_backend().options, outbox="default")
        options.start()
        self.addCleanup(options.stop)

    def test_a_job_is_only_a_row_of_the_transaction(self):
        rows = []
        with self.captureOnCommitCallbacks(execute=True):
            with connection.execute_wrapper(lambda _, sql, row, *rest: rows.append(row)):
                result = report.enqueue(3)
            assert [row[:2] for row in rows] == [("job", "reports")]
        with pytest.raises(TaskResultDoesNotExist):
            result.refresh()

    def test_the_fake_records_committed_calls_once(self):
        with FakeBroker() as broker, self.captureOnCommitCallbacks(execute=True):
            with suppress(KeyError), transaction.atomic():
                sign_up("fay")
                client.outbox(connection).counters.increment("users", "all")
                raise KeyError
            result = sign_up("gus")
            on_profile_saved(1)
            broker.run_jobs()
            result.refresh()
        assert (result.return_value, len(broker.jobs), broker.increments) == ("Welcome, gus", 2, [])


def test_only_the_backend_writes_a_row_outside_a_transaction():
    with FakeBroker() as broker, patch.dict(report.get_backend().options, outbox="default"):
        report.enqueue(3)
        with pytest.raises(InvalidRequestError, match="not in a transaction"):
            client.outbox(connection).counters.increment("users", "all")
    assert (len(broker.jobs), broker.increments) == (1, [])


@pytest.mark.parametrize(
    ("name", "entry", "fix"),
    [
        ("old", {"pattern": 30.0}, "replace 30.0 with timedelta(seconds=30)"),
        ("old", {"pattern": object()}, "replace <object"),
        ("old", {"schedule": "@daily"}, "replace the key 'schedule' with 'pattern'"),
        ("old", {"pattern": "@daily", "options": {}}, "unknown option options: use"),
        ("old one", {"pattern": "@daily"}, "rename it, for example to 'old-one'"),
    ],
)
def test_a_celery_beat_entry_stops_the_worker_before_it_saves(name, entry, fix, monkeypatch, capsys):
    task = {"task": "shop.tasks.report"}
    schedules = {"unsaved": task | {"pattern": "@daily"}, name: task | entry}
    monkeypatch.setitem(report.get_backend().options, "schedules", schedules)
    monkeypatch.setattr("sys.argv", ["millrace-worker"])
    with pytest.raises(SystemExit):
        main()
    assert f"invalid schedule '{name}': {fix}" in capsys.readouterr().err
    assert not list(client.schedules.list(prefix="unsaved"))


def test_one_transaction_has_a_job_an_event_and_an_increment():
    with FakeBroker() as broker:
        event_id = add_seat("acme", "seated")
    assert (len(broker.jobs), broker.events[0].id, len(broker.increments)) == (1, event_id, 1)
