"""Consumers of Django Channels join groups and send to them at once: competing_channels.py HOST PORT [PASSWORD]. Exits
with an error if too many messages are lost, or if one is repeated or out of order.

The pub/sub layer does not wait for the confirmation of a subscription, and publishes on another connection.
"""

import asyncio
from importlib.metadata import version

from channels_redis.pubsub import RedisPubSubChannelLayer
from common import URL
from workers import PATIENCE_S

# Each layer stands for one process of an application.
LAYERS = 3
GROUPS = 100
# The proxy can forward a PUBLISH before the SUBSCRIBE of another connection, so Valkey also loses a message in some
# runs. A server whose subscriptions begin a round trip late loses about 100.
MAX_LOST_MESSAGES = 9


async def open_consumer():
    """Returns a layer and its channel, once both connections of the layer work."""
    layer = RedisPubSubChannelLayer(hosts=[URL])
    channel = await layer.new_channel()
    greeting = asyncio.ensure_future(layer.receive(channel))
    while not greeting.done():
        await layer.send(channel, {"type": "hello"})
        await asyncio.sleep(0.1)
    return layer, channel


async def count_lost_messages(layer, channel):
    for number in range(GROUPS):
        group = f"{channel}.{number}"
        await layer.group_add(group, channel)
        await layer.group_send(group, {"type": "joined", "number": number})
    await layer.send(channel, {"type": "end"})

    received = []
    while (message := await layer.receive(channel))["type"] != "end":
        if message["type"] == "joined":
            received.append(message["number"])
    await layer.flush()

    assert received == sorted(set(received)), f"messages are repeated or out of order: {received}"
    return GROUPS - len(received)


async def check():
    # The layers connect one after the other, so that their subscriptions are on different members.
    consumers = [await open_consumer() for _ in range(LAYERS)]
    return sum(await asyncio.gather(*(count_lost_messages(*consumer) for consumer in consumers)))


lost = asyncio.run(asyncio.wait_for(check(), PATIENCE_S))
assert lost <= MAX_LOST_MESSAGES, f"{lost} of {LAYERS * GROUPS} messages are lost"
print(f"channels-redis {version('channels-redis')}: {lost} of {LAYERS * GROUPS} messages to new groups are lost")
