"""dramatiq against kvs-server: queue_dramatiq.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

import dramatiq
from common import URL, connect
from dramatiq.brokers.redis import MAINTENANCE_SCALE, RedisBroker

HEARTBEATS = "dramatiq:__heartbeats__"
client = connect()
# By default, only one command in a thousand checks for dead workers.
broker = RedisBroker(url=URL, maintenance_chance=MAINTENANCE_SCALE)
dramatiq.set_broker(broker)
done = []


@dramatiq.actor
def order(number):
    done.append(number)


for number in range(20):
    order.send(number)
order.send_with_options(args=(20,), delay=100)

# A worker takes five jobs and never acknowledges them. Backdating its heartbeat saves a minute.
dead = RedisBroker(url=URL)
next(dead.consume("default", prefetch=5))
assert client.llen("dramatiq:default") == 15
client.zadd(HEARTBEATS, {dead.broker_id: 1})
order.send(21)
assert client.llen("dramatiq:default") == 21, "the dead worker's jobs do not return"
assert client.zscore(HEARTBEATS, dead.broker_id) is None, "the dead worker stays registered"

worker = dramatiq.Worker(broker, worker_threads=2, worker_timeout=100)
worker.start()
for queue in ("default.DQ", "default"):
    broker.join(queue, timeout=60_000)
worker.stop()
assert sorted(done) == list(range(22)), done

order.send(22)
order.send_with_options(args=(23,), delay=3_600_000)
broker.flush_all()
assert client.keys("dramatiq:*") == [HEARTBEATS.encode()], "flush leaves jobs"
print(f"dramatiq {dramatiq.__version__}: all well")
