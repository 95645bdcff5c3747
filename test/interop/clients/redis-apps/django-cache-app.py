import redis
from django.conf import settings
from django.core.cache import caches
from harness import URLS

BACKENDS = {"built-in": "django.core.cache.backends.redis.RedisCache", "django-redis": "django_redis.cache.RedisCache"}


def run():
    options = {"LOCATION": URLS[0].replace("?", "/1?"), "KEY_PREFIX": "shop"}
    settings.configure(CACHES={name: {"BACKEND": backend, **options} for name, backend in BACKENDS.items()})
    results = redis.from_url(URLS[1])
    results.set("shop:result", "kept")
    outcome = {}
    for name in BACKENDS:
        cache = caches[name]
        cache.set_many({"hits": 1, "user": {"name": "ann"}})
        before = [cache.incr("hits"), cache.get("user")]
        cache.clear()
        outcome[name] = {"before": before, "after": cache.get_many(["hits", "user"])}
    return {**outcome, "otherDatabase": results.get("shop:result").decode()}
