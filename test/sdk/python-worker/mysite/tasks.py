import asyncio
import logging
import os

from django_tasks import task


@task(queue_name=os.environ["QUEUE"])
async def wait(seconds):
    logging.getLogger("shop").info("waiting for %d", seconds)
    try:
        await asyncio.sleep(seconds)
        raise KeyError("currency")
    finally:
        os.write(1, b"finally %d\n" % seconds)
