"""A rate-limited endpoint that enqueues a job, and a worker that runs the job."""

import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import uvicorn
from fastapi import FastAPI

from millrace import AsyncMillrace, LeasedJob
from millrace.asgi import RateLimitMiddleware

client = AsyncMillrace()


async def send_welcome(job: LeasedJob) -> str:
    print(f"welcome, {job.payload['name']}", flush=True)
    return "sent"


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with client:
        await client.limits.set("signups", limit=5, window="1m")
        await client.queues.set("welcome")
        async with client.jobs.worker("welcome", send_welcome, concurrency=4):
            yield


app = FastAPI(lifespan=lifespan)
app.add_middleware(RateLimitMiddleware, client=client, limit="signups")


@app.post("/signups", status_code=202)
async def sign_up(name: str = "stranger") -> dict[str, str]:
    job = await client.jobs.enqueue("welcome", {"name": name})
    return {"id": job.id}


if __name__ == "__main__":
    uvicorn.run(app, port=int(os.environ.get("PORT", "8000")))
