"""pottery's Redlock against kvs-server: lock_pottery.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

from importlib.metadata import version

from common import connect
from pottery import Redlock, ReleaseUnlockedLock

client = connect()
first, second = (Redlock(key="job", masters={client}, auto_release_time=600) for _ in range(2))
assert first.acquire() and not second.acquire(blocking=False), "two workers hold the lock"
assert 0 < first.locked() <= 600 and not second.locked()
client.expire(first.key, 100)
first.extend()
assert client.ttl(first.key) > 100, "extend did not change the timeout"
try:
    second.release()
except ReleaseUnlockedLock:
    pass
else:
    raise AssertionError("release deleted the lock of another worker")
first.release()
assert not client.exists(first.key)
print(f"pottery {version('pottery')}: all well")
