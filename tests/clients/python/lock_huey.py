"""huey's expiring locks against kvs-server: lock_huey.py HOST PORT [PASSWORD]. Exits with an error if a check fails.
The locks are fields of one hash, and huey gives them a time only if the server announces Redis 7.4."""

import time

import huey
from common import URL, connect
from huey.exceptions import TaskLockedException

worker, rival = (huey.RedisHuey("shop", url=URL) for _ in range(2))


def is_acquired(lock):
    try:
        return lock.acquire()
    except TaskLockedException:
        return False


with worker.lock_task("report", ttl=3600):
    # The holder of this lock dies, and never releases it.
    worker.lock_task("invoice", ttl=1).acquire()
    successor = rival.lock_task("invoice", ttl=3600)
    deadline = time.monotonic() + 60
    while not is_acquired(successor):
        assert time.monotonic() < deadline, "the lock of a dead worker stays"
        time.sleep(0.1)
    assert not is_acquired(rival.lock_task("report", ttl=1)), "the other lock has expired too"
    successor.release()
assert connect().keys("huey*") == [], "released locks leave keys"
print(f"locks of huey {huey.__version__}: all well")
