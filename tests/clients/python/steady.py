"""Writes 1,000 times a second and reads back, with redis-py's default retries, until standard input is closed.

    steady.py HOST PORT    with the token in REDISCLI_AUTH, and the CA certificate in KVS_CA

Prints the number of writes to standard error. Exits with 1 if a command fails or returns a wrong value.
"""

import os
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

CLIENTS = 4
KEYS = 25
WRITES_PER_SECOND = 1000


def work(number: int, is_over: threading.Event) -> int:
    """Sets, gets and deletes some keys in pipelines. Returns the number of writes."""
    client = redis.Redis(
        sys.argv[1],
        int(sys.argv[2]),
        password=os.environ["REDISCLI_AUTH"],
        socket_timeout=3,
        ssl=True,
        ssl_ca_data=os.environ["KVS_CA"],
        # The host is the address of the Service, and the certificate has its name.
        ssl_check_hostname=False,
    )
    keys, writes, begin = [f"steady/{number}/{key}" for key in range(KEYS)], 0, time.monotonic()
    while not is_over.is_set():
        pipeline = client.pipeline(transaction=False)
        for key in keys:
            pipeline.set(key, writes).get(key).delete(key)
        values = pipeline.execute()[1::3]
        assert values == [str(writes).encode()] * KEYS, f"read {values}, not {writes}"
        writes += 2 * KEYS
        time.sleep(max(0, begin + writes * CLIENTS / WRITES_PER_SECOND - time.monotonic()))
    return writes


def main() -> None:
    is_over, begin = threading.Event(), time.monotonic()
    with ThreadPoolExecutor(CLIENTS) as threads:
        clients = [threads.submit(work, number, is_over) for number in range(CLIENTS)]
        sys.stdin.read()
        is_over.set()
        writes = sum(client.result() for client in clients)
    print(f"{writes} writes in {time.monotonic() - begin:.0f} s, none failed", file=sys.stderr)


main()
