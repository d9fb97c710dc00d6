"""GET, write, GET through redis-py's client-side cache, on the first node and then on the last."""

import os

import redis
from redis.cache import CacheConfig

ROUNDS = 300


def caching(address, **options):
    return redis.Redis.from_url(f"redis://{address}", protocol=3, cache_config=CacheConfig(), **options)


def count_stale(name, reader, write):
    write(-1)
    stale = 0
    for i in range(ROUNDS):
        reader.get("price")
        write(i)
        stale += int(reader.get("price")) != i
    print(f"{name}: {stale} of {ROUNDS} stale")
    reader.close()


def check(address):
    if "ANOTHER_WRITER" in os.environ:
        writer = redis.Redis.from_url(f"redis://{address}")
        count_stale("another writer", caching(address), lambda value: writer.set("price", value))
        return
    single = caching(address, single_connection_client=True)
    count_stale("one connection", single, lambda value: single.set("price", value))
    pooled = caching(address)
    count_stale("pool", pooled, lambda value: pooled.set("price", value))


nodes = os.environ["REDIS_NODES"].split()
check(nodes[0])
check(nodes[-1])
