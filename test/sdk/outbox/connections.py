"""Writes outbox rows through each Python driver. libraries.nightly.test.ts runs it with pytest."""

import asyncio
import os
from contextlib import suppress

import asyncpg
import django
import psycopg
import psycopg2
import pytest
import sqlalchemy
from django.conf import settings
from django.db import connection, transaction
from psycopg.conninfo import conninfo_to_dict
from psycopg_pool import ConnectionPool
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session, scoped_session, sessionmaker

from millrace import AsyncMillrace, InvalidRequestError, Millrace

URL = os.environ["DATABASE_URL"]
PARTS = conninfo_to_dict(URL)
DATABASE = {"NAME": PARTS["dbname"], "USER": PARTS["user"], "HOST": PARTS["host"], "PORT": PARTS["port"]}
settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **DATABASE}},
    INSTALLED_APPS=["django_tasks"],
    TASKS={"default": {"BACKEND": "millrace.django_tasks.MillraceBackend", "OPTIONS": {"outbox": "default"}}},
)
django.setup()


def write(through):
    Millrace().outbox(through).jobs.enqueue("mail", "%s :a $1 é")


async def write_async(through, payload="%s :a $1 é"):
    await AsyncMillrace().outbox(through).jobs.enqueue("mail", payload)


def take_payloads():
    with psycopg.connect(URL) as session:
        rows = session.execute("DELETE FROM millrace.outbox RETURNING id, body->'payload'")
        return [payload for _, payload in sorted(rows)]


def outside_transaction():
    return pytest.raises(InvalidRequestError, match="not in a transaction")


@pytest.fixture
def commits_one_row():
    yield
    assert take_payloads() == ["%s :a $1 é"]


@pytest.mark.parametrize("connect", [psycopg.connect, psycopg2.connect])
@pytest.mark.parametrize("through", [lambda session: session, lambda session: session.cursor()])
def test_psycopg(connect, through, commits_one_row):
    session = connect(URL)
    for end in (session.commit, session.rollback):
        write(through(session))
        end()
    session.autocommit = True
    with outside_transaction():
        write(through(session))
    with suppress(KeyError), session.transaction() if connect == psycopg.connect else session:
        write(through(session))
        raise KeyError


def test_psycopg_pool_and_pipeline(commits_one_row):
    with ConnectionPool(URL) as pool, pool.connection() as session, session.pipeline():
        write(session)
        with pytest.raises(TypeError, match="not a pool"):
            write(pool)


def test_async_psycopg():
    async def main():
        async with await psycopg.AsyncConnection.connect(URL, autocommit=True) as session:
            async with session.transaction():
                await asyncio.gather(*(write_async(session, number) for number in range(3)))
            async with session.transaction(force_rollback=True):
                await write_async(session.cursor())
            with outside_transaction():
                await write_async(session)

    asyncio.run(main())
    assert take_payloads() == [0, 1, 2]


def test_asyncpg(commits_one_row):
    async def main():
        async with asyncpg.create_pool(URL, min_size=1) as pool, pool.acquire() as session:
            async with session.transaction():
                await write_async(session)
            with suppress(KeyError):
                async with session.transaction():
                    await write_async(session)
                    raise KeyError
            with outside_transaction():
                await write_async(session)
            with pytest.raises(TypeError, match="not a pool"):
                await write_async(pool)

    asyncio.run(main())


@pytest.mark.parametrize("driver", ["psycopg", "psycopg2"])
@pytest.mark.parametrize(
    "begin", [sqlalchemy.Connection, Session, lambda it: scoped_session(sessionmaker(it))]
)
def test_sqlalchemy(driver, begin, commits_one_row):
    engine = sqlalchemy.create_engine(URL.replace("postgres", f"postgresql+{driver}", 1))
    session = begin(engine)
    for end in (session.commit, session.rollback):
        write(session)
        end()
    with outside_transaction():
        write(begin(engine.execution_options(isolation_level="AUTOCOMMIT")))
    with pytest.raises(TypeError, match="not a pool"):
        write(engine)


@pytest.mark.parametrize("driver", ["psycopg", "asyncpg"])
@pytest.mark.parametrize("begin", [lambda engine: engine.connect(), AsyncSession])
def test_async_sqlalchemy(driver, begin, commits_one_row):
    async def main():
        engine = create_async_engine(URL.replace("postgres", f"postgresql+{driver}", 1))
        async with begin(engine) as session:
            for end in (session.commit, session.rollback):
                await write_async(session)
                await end()
        async with begin(engine.execution_options(isolation_level="AUTOCOMMIT")) as session:
            with outside_transaction():
                await write_async(session)
        await engine.dispose()

    asyncio.run(main())


@pytest.mark.parametrize("through", [lambda: connection, lambda: connection.cursor()])
def test_django(through, commits_one_row):
    with transaction.atomic():
        write(through())
    with suppress(KeyError), transaction.atomic():
        write(through())
        raise KeyError
    with outside_transaction():
        write(through())


def report(days):
    pass


def test_the_tasks_backend_also_enqueues_outside_a_transaction():
    from django_tasks import task

    task(report).enqueue(1)
    with suppress(KeyError), transaction.atomic():
        task(report).enqueue(2)
        raise KeyError
    assert take_payloads() == [{"args": [1], "kwargs": {}}]
