"""Shared code of the framework checks: their arguments (HOST PORT [PASSWORD]), and waiting for an expiry or a hold."""

import contextlib
import sys
import threading
import time

import redis

HOST, PORT = sys.argv[1], int(sys.argv[2])
PASSWORD = sys.argv[3] if len(sys.argv) > 3 else ""
SERVER = f"redis://:{PASSWORD}@{HOST}:{PORT}"
URL = f"{SERVER}/0"


def connect():
    return redis.Redis.from_url(URL)


def expires(remains, began, seconds):
    """Waits until `remains()` is false. That must happen `seconds` after `began`, which precedes the first request."""
    while remains():
        assert time.monotonic() - began < seconds + 10, f"the key still exists 10 s after its timeout of {seconds} s"
        time.sleep(0.02)
    took = time.monotonic() - began
    assert took > seconds - 0.01, f"the key expired after {took:.3f} s instead of {seconds} s"


@contextlib.contextmanager
def held_once(queue):
    """Checks that the block takes a job from this queue with a hold, and confirms it before it would return."""
    store, was_held = connect(), threading.Event()

    def watch_index():
        # A queue stays in the index for some seconds after its hold.
        while not store.hexists("kvs:redeliver", queue):
            time.sleep(0.05)
        was_held.set()

    threading.Thread(target=watch_index, daemon=True).start()
    yield
    assert was_held.wait(10), f"{queue} got no hold"
    deadline = time.monotonic() + 10
    while store.exists(f"{{{queue}}}:held"):
        assert time.monotonic() < deadline, f"the job of {queue} is not confirmed"
        time.sleep(0.05)
    assert not store.exists(queue), f"the job of {queue} came back"
