"""A producer or a worker of dramatiq; see library.js."""

import threading

import dramatiq
import redis
from dramatiq.brokers.redis import RedisBroker
from roles import ROLE, URL, produce, say

# One command in ten looks for the jobs of dead workers.
broker = RedisBroker(url=URL, heartbeat_timeout=15_000, maintenance_chance=100_000, middleware=[])


@dramatiq.actor(broker=broker)
def job(number, *_):
    say(f"done {number}")


if ROLE == "produce":
    produce(job.send, redis.RedisError)
else:
    dramatiq.Worker(broker, worker_threads=4).start()
    threading.Event().wait()
