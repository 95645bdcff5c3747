"""Tasks that extend the project in docs/guides/django.md."""

from json import JSONDecodeError

from asgiref.sync import sync_to_async
from django.db import connection
from django_tasks import signals, task

from millrace import current_job
from millrace.django import get_client

client = get_client()


def query_and_disconnect():
    with connection.cursor() as cursor:
        cursor.execute("select 1")
    connection.connection.close()


async def query_and_disconnect_async():
    await sync_to_async(query_and_disconnect)()


FUNCTIONS = [query_and_disconnect, query_and_disconnect_async]
django_queries = [task(function) for function in FUNCTIONS]
sdk_queries = [client.task(name=function.__name__)(function) for function in FUNCTIONS]


@task(takes_context=True)
def flaky(context):
    if context.attempt == 1:
        raise KeyError("first")
    if context.attempt == 2:
        raise JSONDecodeError("second", "", 0)
    return context.task_result.id


@task(takes_context=True)
def describe(context):
    return [context.task_result.enqueued_at.timestamp(), current_job().max_attempts]


@task
def repeat(value, count):
    return value * count


@client.task
def succeed_later(is_storable: bool) -> object:
    assert current_job().attempt == 2
    return None if is_storable else object()


def break_receiver(task_result, **_):
    current_job().log(task_result.status)
    raise RuntimeError("a broken receiver")


signals.task_started.connect(break_receiver)
signals.task_finished.connect(break_receiver)
