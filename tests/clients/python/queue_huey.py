"""huey against kvs-server: queue_huey.py HOST PORT [PASSWORD]. Exits with an error if a check fails. huey does not
recover the task of a dead worker."""

import operator
import socket
import struct
import time
from datetime import datetime, timedelta

import huey
from common import URL, connect

for kind in (huey.RedisHuey, huey.PriorityRedisExpireHuey):
    queue = kind("shop", url=URL)
    add = queue.task()(operator.add)
    result = add(1, 2)
    for days in (1, 9):
        add.schedule((3, 4), delay=timedelta(days=days))
    for _ in range(3):
        queue.execute(queue.dequeue())
    assert result.get(preserve=True) == 3
    assert len(queue.read_schedule(datetime.now() + timedelta(days=5))) == 1
    add(5, 6)
    assert (queue.pending_count(), queue.scheduled_count(), queue.result_count()) == (1, 1, 1)
    queue.flush()
    assert connect().keys("huey*") == [], "flush leaves keys"

# The worker resets its connection before its next request, so the store returns the task. Redis would lose it.
if "store_id" in connect().info("server"):
    producer, worker = (huey.RedisHuey("shop", url=URL) for _ in range(2))
    for queue in (worker, producer):
        add = queue.task()(operator.add)
    add(7, 8)
    connection = worker.storage.pool.get_connection()
    connection._sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    worker.storage.pool.release(connection)
    assert worker.dequeue().args == (7, 8)
    connection._sock.close()
    deadline = time.monotonic() + 60
    while producer.pending_count() == 0:
        assert time.monotonic() < deadline, "the task does not return"
        time.sleep(0.1)
    assert producer.execute(producer.dequeue()) == 15
print(f"huey {huey.__version__}: all well")
