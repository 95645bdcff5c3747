from concurrent.futures import ThreadPoolExecutor

from harness import URL, worker
from huey import PriorityRedisExpireHuey, PriorityRedisHuey, RedisExpireHuey, RedisHuey

plain = RedisHuey("plain", url=URL)
expiring = RedisExpireHuey("expiring", url=URL, notify_result=True)
priority = PriorityRedisHuey("priority", url=URL)
priority_expiring = PriorityRedisExpireHuey("priority_expiring", url=URL)
acknowledged = PriorityRedisHuey("acknowledged", url=URL, acks=True)
NAMES = ["plain", "expiring", "priority", "priority_expiring", "acknowledged"]


def define_tasks(huey):
    @huey.task()
    @huey.lock_task("turn")
    def take_turn():
        return huey.storage.incr("turn")

    @huey.task(retries=1)
    def fail():
        attempt = huey.storage.incr("attempt")
        if attempt == 1:
            raise ValueError("the first attempt fails")
        huey.storage.conn.rpush(f"huey.retried.{huey.name}", attempt)

    return take_turn, fail


TASKS = {name: define_tasks(globals()[name]) for name in NAMES}


def run_storage(name):
    huey = globals()[name]
    take_turn, fail = TASKS[name]
    queued = [take_turn(), take_turn(priority=5 if huey.storage.priority else None)]
    fail()
    with worker("huey.bin.huey_consumer", f"huey-app.{name}", "--quiet"):
        turns = [result(blocking=True, timeout=60) for result in queued]
        # The worker is waiting for this task when its scheduler enqueues it.
        turns.append(take_turn.schedule(delay=0.2)(blocking=True, timeout=60))
        attempts = int(huey.storage.conn.blpop(f"huey.retried.{name}", 50)[1])
    huey.flush()
    return {"turns": turns, "attempts": attempts, "resultsLeft": huey.result_count()}


def run():
    with ThreadPoolExecutor(len(NAMES)) as pool:
        return dict(zip(NAMES, pool.map(run_storage, NAMES)))
