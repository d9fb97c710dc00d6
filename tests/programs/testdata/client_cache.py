"""redis-py's client-side cache. The reader and the writer use different addresses."""

import os
import time

import redis
from redis.cache import CacheConfig

first, *_, last = os.environ["REDIS_NODES"].split()
writer = redis.Redis.from_url(f"redis://{first}")
reader = redis.Redis.from_url(f"redis://{last}", protocol=3, cache_config=CacheConfig(), decode_responses=True)
observer = redis.Redis.from_url(f"redis://{last}")


def served():
    return observer.info("commandstats")["cmdstat_get"]["calls"]


def await_value(want):
    deadline = time.monotonic() + 30
    while (got := reader.get("price")) != want and time.monotonic() < deadline:
        time.sleep(0.01)
    return got


writer.set("price", 1)
print("read", reader.get("price"))
before = served()
print("again", *{reader.get("price") for _ in range(100)})
print("mostly cached", served() - before < 10)  # redundant invalidations are allowed
writer.set("price", 2)
print("after SET", await_value("2"))
writer.eval("redis.call('INCR', 'price')", 0)
print("after a script", await_value("3"))
writer.flushall()
print("after FLUSHALL", await_value(None))
