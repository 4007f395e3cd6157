"""Shared code of the framework checks: their arguments (HOST PORT [PASSWORD]) and waiting for an expiry."""

import sys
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
