from concurrent.futures import ThreadPoolExecutor

import dramatiq
from dramatiq.brokers.redis import RedisBroker
from dramatiq.rate_limits import Barrier, BucketRateLimiter, ConcurrentRateLimiter, WindowRateLimiter
from dramatiq.rate_limits.backends import RedisBackend as LimitBackend
from dramatiq.results import Results
from dramatiq.results.backends import RedisBackend as ResultBackend
from harness import URL, URLS, error_of, worker

results = ResultBackend(url=URL, use_namespace_prefix_keys=True)
# Maintenance, which uses KEYS, then runs with every command instead of every thousandth.
broker = RedisBroker(url=URL, maintenance_chance=1_000_000)
broker.add_middleware(Results(backend=results))
dramatiq.set_broker(broker)


@dramatiq.actor(store_results=True)
def add(a, b):
    return a + b


@dramatiq.actor(store_results=True, max_retries=1, min_backoff=10)
def fail():
    raise ValueError(f"attempt {broker.client.incr('dramatiq-attempts')}")


def result_of(message):
    return message.get_result(block=True, timeout=60_000)


def run_limits(pool):
    backends = [LimitBackend(url=url) for url in URLS]

    def count_allowed(limiter_class, **options):
        key = f"dramatiq-{limiter_class.__name__}"
        limiters = [limiter_class(backend, key, limit=4, **options) for backend in backends * 2]
        return sum(pool.map(lambda limiter: limiter._acquire(), limiters))

    barriers = [Barrier(backend, "dramatiq-barrier") for backend in backends]
    barriers[0].create(len(barriers))
    return {
        "concurrent": count_allowed(ConcurrentRateLimiter),
        "bucket": count_allowed(BucketRateLimiter, bucket=10**12),
        "window": count_allowed(WindowRateLimiter, window=60),
        "barrier": list(pool.map(lambda barrier: barrier.wait(timeout=60_000), barriers)),
    }


def run():
    with ThreadPoolExecutor(6) as pool:
        delayed = add.send_with_options(args=(1, 2), delay=100)
        waiting = pool.map(result_of, [delayed] * 3)
        failing = fail.send()
        with worker("dramatiq", "dramatiq-app", "--processes", "1", "--threads", "2", "--skip-logging"):
            piped = (add.message(1, 2) | add.message(4)).run().get_result(block=True, timeout=60_000)
            outcome = {"delayed": list(waiting), "piped": piped, "failed": error_of(lambda: result_of(failing))}
        outcome["resultExpires"] = broker.client.ttl(results.build_message_key(delayed)) > 0
        outcome["deadLetters"] = broker.client.zcard("dramatiq:default.XQ")
        return {**outcome, "limits": run_limits(pool)}
