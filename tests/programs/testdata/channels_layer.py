"""channels_redis: messages to one consumer and to a group, from one layer to another."""

import asyncio
import os

from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from redis import asyncio as redis


async def subscribed(kind, count):
    """That layer does not wait for the reply to SUBSCRIBE. A PUBLISH on another connection can
    overtake it, with the real Redis too."""
    if kind is RedisPubSubChannelLayer:
        async with redis.from_url(os.environ["REDIS_URL"]) as client:
            while len(await client.pubsub_channels("asgi*")) < count:
                await asyncio.sleep(0.001)


async def talk(kind):
    here, there = kind(hosts=[os.environ["REDIS_URL"]]), kind(hosts=[os.environ["REDIS_URL"]])
    one, two = await there.new_channel(), await there.new_channel()
    await subscribed(kind, 2)
    await here.send(one, {"type": "hello", "text": "to one"})
    print((await there.receive(one))["text"])
    for channel in (one, two):
        await there.group_add("room", channel)
    await subscribed(kind, 3)
    await here.group_send("room", {"type": "hello", "text": "to all"})
    print((await there.receive(one))["text"], (await there.receive(two))["text"])
    await there.group_discard("room", one)
    await here.group_send("room", {"type": "hello", "text": "to the rest"})
    print((await there.receive(two))["text"])
    await there.flush()


async def overflow():
    """A group's message goes past consumers who have too many already."""
    layer = RedisChannelLayer(hosts=[os.environ["REDIS_URL"]], capacity=3)
    full = await layer.new_channel()
    await layer.group_add("busy", full)
    for number in range(5):
        await layer.group_send("busy", {"type": "hello", "number": number})
    print("kept", [(await layer.receive(full))["number"] for _ in range(3)])
    await layer.flush()


asyncio.run(talk(RedisChannelLayer))
asyncio.run(talk(RedisPubSubChannelLayer))
asyncio.run(overflow())
