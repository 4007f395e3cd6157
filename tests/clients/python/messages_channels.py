"""Both Redis layers of Django Channels against kvs-server: messages_channels.py HOST PORT [PASSWORD]. Exits with an
error if a check fails."""

import asyncio
from importlib.metadata import version

from channels.exceptions import ChannelFull
from channels_redis.core import RedisChannelLayer
from channels_redis.pubsub import RedisPubSubChannelLayer
from common import URL, connect


async def chat(layer_class):
    """Each layer stands for one process of an application."""
    east, west = (layer_class(hosts=[URL]) for _ in range(2))
    alice, bob = await east.new_channel(), await west.new_channel()
    await east.group_add("room", alice)
    await west.group_add("room", bob)
    # The pub/sub layer does not wait for the confirmation of a subscription, so a first message may be lost.
    waiting = asyncio.gather(east.receive(alice), west.receive(bob))
    while not waiting.done():
        await east.group_send("room", {"type": "hello"})
        await asyncio.sleep(0.1)
    assert await waiting == [{"type": "hello"}] * 2

    async def receive(layer, channel):
        while (message := await layer.receive(channel))["type"] == "hello":
            pass
        return message["text"]

    for number in range(50):
        await east.group_send("room", {"type": "chat", "text": number})
    for layer, channel in ((east, alice), (west, bob)):
        assert [await receive(layer, channel) for _ in range(50)] == list(range(50))
    await west.group_discard("room", bob)
    await east.group_send("room", {"type": "chat", "text": "to the room"})
    await east.send(bob, {"type": "chat", "text": b"\0\xff"})
    assert await receive(east, alice) == "to the room" and await receive(west, bob) == b"\0\xff"
    for layer in (east, west):
        await layer.flush()
    assert connect().keys("asgi*") == [], "flush leaves keys"


async def capacity():
    layer = RedisChannelLayer(hosts=[URL], capacity=1)
    await layer.send("jobs", {"type": "job"})
    try:
        await layer.send("jobs", {"type": "job"})
    except ChannelFull:
        assert await layer.receive("jobs") == {"type": "job"}
    else:
        raise AssertionError("a full channel accepts a message")
    await layer.close_pools()


for check in (chat(RedisChannelLayer), chat(RedisPubSubChannelLayer), capacity()):
    asyncio.run(asyncio.wait_for(check, 60))
print(f"channels-redis {version('channels-redis')}: all well")
