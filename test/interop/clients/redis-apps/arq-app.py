import asyncio

from arq import Retry, create_pool, cron
from arq.connections import RedisSettings
from harness import URL, worker


async def add(_context, a, b):
    return a + b


async def retry(context):
    if context["job_try"] == 1:
        raise Retry(defer=0.1)
    return context["job_try"]


async def hang(_context):
    await asyncio.Event().wait()


async def tick(context):
    await context["redis"].rpush("arq:ticks", "tick")


class Settings:
    functions = [add, retry, hang]
    cron_jobs = [cron(tick, run_at_startup=True)]
    redis_settings = RedisSettings.from_dsn(URL)
    allow_abort_jobs = True
    poll_delay = 0.1


async def run_jobs():
    pool = await create_pool(Settings.redis_settings)
    hanging = await pool.enqueue_job("hang")
    jobs = [await pool.enqueue_job("add", 1, 2, _job_id="sum", _defer_by=0.1), await pool.enqueue_job("retry")]
    duplicate = await pool.enqueue_job("add", 1, 2, _job_id="sum")
    with worker("arq", "arq-app.Settings"):
        return {
            "results": [await job.result(timeout=60, poll_delay=0.1) for job in jobs],
            "duplicate": duplicate,
            "aborted": await hanging.abort(timeout=60, poll_delay=0.1),
            "cron": (await pool.blpop("arq:ticks", 60))[1].decode(),
        }


def run():
    return asyncio.run(run_jobs())
