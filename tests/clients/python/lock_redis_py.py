"""redis-py's Lock against kvs-server: lock_redis_py.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

import multiprocessing
import threading
import time

import redis
from common import connect
from redis.exceptions import LockNotOwnedError

client = connect()


def book(seats):
    """Takes seats one by one. Without the lock, two workers would read the same number."""
    for _ in range(seats):
        with client.lock("hall", timeout=30, sleep=0.002, blocking_timeout=60):
            client.set("seats", int(client.get("seats")) - 1)


def hold(held):
    connect().lock("job", timeout=1).acquire()
    held.set()
    time.sleep(60)


def main():
    client.set("seats", 100)
    workers = [threading.Thread(target=book, args=(50,)) for _ in range(2)]
    for worker in workers:
        worker.start()
    for worker in workers:
        worker.join()
    assert client.getdel("seats") == b"0", "two workers held the lock at the same time"

    # A worker dies while it holds the lock. The next worker acquires the lock when it expires.
    held = multiprocessing.Event()
    holder = multiprocessing.Process(target=hold, args=(held,))
    began = time.monotonic()
    holder.start()
    assert held.wait(30), "the first worker gets no lock"
    holder.kill()
    lock = client.lock("job", timeout=60, sleep=0.01)
    assert lock.acquire(blocking_timeout=20), "the lock of a dead worker never expires"
    assert time.monotonic() - began > 0.99, "the lock expired too early"

    assert lock.extend(40) and 60 < client.ttl("job") <= 100
    assert lock.reacquire() and client.ttl("job") <= 60 and lock.owned()
    client.set("job", "another worker")
    try:
        lock.release()
    except LockNotOwnedError:
        pass
    else:
        raise AssertionError("release deleted the lock of another worker")
    assert client.getdel("job") == b"another worker"


if __name__ == "__main__":
    main()
    print(f"Lock of redis-py {redis.__version__}: all well")
