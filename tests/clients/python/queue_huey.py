"""huey against kvs-server: queue_huey.py HOST PORT [PASSWORD]. Exits with an error if a check fails. huey does not
recover the task of a dead worker."""

import operator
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
print(f"huey {huey.__version__}: all well")
