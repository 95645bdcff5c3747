import asyncio

import redis
from channels.exceptions import ChannelFull
from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from harness import URLS


async def chat(layer_class):
    sender, *receivers = (layer_class(hosts=[url]) for url in URLS)
    members = [(layer, await layer.new_channel()) for layer in receivers]
    for layer, channel in members:
        await layer.group_add("chat", channel)

    async def receive(layer, channel, count):
        return [(await layer.receive(channel))["n"] for _ in range(count)]

    received = asyncio.gather(*(receive(*member, 3) for member in members))
    # The pub/sub layer does not wait for its subscription. Its messages reach only those that exist.
    while layer_class is RedisPubSubChannelLayer and subscriber_count() < len(members):
        await asyncio.sleep(0.01)
    for n in range(3):
        await sender.group_send("chat", {"type": "text", "n": n})
    results = await received
    layer, channel = members[0]
    await layer.group_discard("chat", channel)
    await sender.send(channel, {"type": "text", "n": 9})
    results.append(await receive(layer, channel, 1))
    for layer in [*receivers, sender]:
        await layer.flush()
    return results


def subscriber_count():
    return redis.from_url(URLS[0]).pubsub_numsub("asgi__group__chat")[0][1]


async def fill_and_flush():
    layer = RedisChannelLayer(hosts=[URLS[0]], capacity=2)
    sent = 0
    try:
        while sent < 5:
            await layer.send("mail", {"type": "text"})
            sent += 1
    except ChannelFull:
        await layer.flush()
    return {"sent": sent, "keysLeft": len(redis.from_url(URLS[1]).keys("asgi*"))}


def run():
    return {
        "core": asyncio.run(chat(RedisChannelLayer)),
        "pubsub": asyncio.run(chat(RedisPubSubChannelLayer)),
        "capacity": asyncio.run(fill_and_flush()),
    }
