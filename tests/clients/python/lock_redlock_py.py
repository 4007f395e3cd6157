"""redlock-py against kvs-server: lock_redlock_py.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

from importlib.metadata import version

from common import URL, connect
from redlock import Redlock

client, locks = connect(), Redlock([URL], retry_count=1)
lock = locks.lock("job", 600_000)
assert lock and not locks.lock("job", 600_000), "two workers hold the lock"
locks.unlock(lock._replace(key=b"another worker"))
assert client.exists("job"), "unlock deleted the lock of another worker"
locks.unlock(lock)
assert not client.exists("job")
print(f"redlock-py {version('redlock-py')}: all well")
