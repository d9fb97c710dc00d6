"""The driver for redis-py."""
import sys

import redis

mode, db, prefix, *addrs = sys.argv[1:]
nodes = [(addr.split(":")[0], int(addr.split(":")[1])) for addr in addrs]


def say(*words):
    print(*(w.decode() if isinstance(w, bytes) else w for w in words), flush=True)


if mode == "cluster":
    c = redis.RedisCluster(startup_nodes=[redis.cluster.ClusterNode(*node) for node in nodes])
elif mode == "sentinel":
    c = redis.Sentinel(nodes).master_for("mymaster", db=int(db))
else:
    c = redis.Redis(*nodes[0], db=int(db))

say("version", redis.__version__)
c.set(prefix + "string", "héllo")
say("string", c.get(prefix + "string"))
c.hset(prefix + "hash", "f", "v")
say("hash", c.hgetall(prefix + "hash")[b"f"])
c.rpush(prefix + "list", "a", "b")
say("list", *c.lrange(prefix + "list", 0, -1))
c.sadd(prefix + "set", "a")
say("set", *c.smembers(prefix + "set"))
c.zadd(prefix + "zset", {"a": 1.5})
say("zset", *c.zrange(prefix + "zset", 0, -1, withscores=True)[0])
c.xadd(prefix + "stream", {"f": "v"}, id="1-1")
[(entry, fields)] = c.xrange(prefix + "stream")
say("stream", entry, fields[b"f"])

say("pipeline", *c.pipeline(transaction=False).incr(prefix + "pipeline").incr(prefix + "pipeline").execute())
if mode != "cluster" or redis.VERSION >= (6, 2):
    say("transaction", *c.pipeline(transaction=True).incr(prefix + "transaction").incr(prefix + "transaction").execute())
say("script", c.eval("return redis.call('INCRBY', KEYS[1], ARGV[1])", 1, prefix + "script", 7))

sub = c.pubsub()
sub.subscribe(prefix + "channel")
messages = sub.listen()
next(messages)
c.publish(prefix + "channel", "hello")
say("pubsub", next(messages)["data"])
sub.close()

say("ready")
for number in sys.stdin:
    try:
        c.rpush(prefix + "writes", number.strip())
        say("ok")
    except Exception as error:
        say("error", type(error).__name__ + ":", *str(error).split())
