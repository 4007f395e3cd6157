"""Compares the p99 of reads during the first pass of the scrub with that after it. scripts/bench-scrub runs it.

scrub.py PROGRAMS DIRECTORY MEGABYTES ROUNDS
"""

import os
import random
import socket
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from stores import DIRECTORY, SERVER, leads, memory_limit, request, running, status, wait_for

VALUE_BYTES, KEYS_IN_REQUEST = 1000, 500
KEYS, ROUNDS = int(sys.argv[3]) * 1000, int(sys.argv[4])
# The first pass begins within this time, and the page cache gets the hot keys.
WARM_UP_SECONDS = 10
# Nine of ten reads go to this many keys, so that a scrub which evicted them would show.
HOT_KEYS = KEYS // 50
PAUSE_SECONDS = 0.0005


@contextmanager
def server(data: str, limit_bytes: int) -> Iterator[socket.socket]:
    flags = [f"--data-dir={data}", "--addr=127.0.0.1:4301", "--admin-addr=127.0.0.1:6301"]
    with memory_limit("scrub", limit_bytes) as limited, running(*limited, SERVER, *flags):
        wait_for("the server", lambda: leads(0))
        with socket.create_connection(("127.0.0.1", 4301)) as client:
            yield client


def ask(client: socket.socket, words: list[str], expected: bytes) -> None:
    client.sendall(request(*words))
    reply = b""
    while reply != expected:
        part = client.recv(len(expected))
        reply += part
        if not part or not expected.startswith(reply):
            sys.exit(f"unexpected reply: {reply!r}")


def read_for(client: socket.socket, seconds: float) -> list[float]:
    """The time of each read, in microseconds."""
    took, end, expected = [], time.monotonic() + seconds, f"${VALUE_BYTES}\r\n{'v' * VALUE_BYTES}\r\n".encode()
    while (began := time.monotonic()) < end:
        ask(client, ["GET", str(random.randrange(HOT_KEYS if random.random() < 0.9 else KEYS))], expected)
        took.append(1e6 * (time.monotonic() - began))
        time.sleep(PAUSE_SECONDS)
    return took


def measure(data: str, is_cached: bool) -> list[float]:
    """The p99 during a pass, the p99 in as many seconds after it, and their ratio."""
    for path in Path(data).glob("*.log"):
        with path.open("rb") as file:
            if is_cached:
                file.read()
            else:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    with server(data, int(KEYS * VALUE_BYTES * (3 if is_cached else 1 / 3))) as client:
        read_for(client, WARM_UP_SECONDS)
        during: list[list[float]] = []
        after: list[list[float]] = []
        while not after or len(after) < len(during):
            (after if "scrubbedAtMs" in status(0) else during).append(read_for(client, 1))
    if not during:
        sys.exit("the pass has ended during the warm-up; use more data")
    p99 = [statistics.quantiles([took for second in window for took in second], n=100)[-1] for window in (during, after)]
    return [*p99, p99[0] / p99[1]]


with tempfile.TemporaryDirectory(dir=DIRECTORY) as here:
    with server(here, 3 * KEYS * VALUE_BYTES) as writer:
        for first in range(0, KEYS, KEYS_IN_REQUEST):
            pairs = [word for key in range(first, first + KEYS_IN_REQUEST) for word in (str(key), "v" * VALUE_BYTES)]
            ask(writer, ["MSET", *pairs], b"+OK\r\n")
    print("| p99 of GET, median of the rounds | µs during a pass | after it | ratio | each round |\n|---|--:|--:|--:|---|")
    for title, fits in [("the store fits into memory", True), ("it is three times as large", False)]:
        rounds = [measure(here, fits) for _ in range(ROUNDS)]
        with_scrub, without, ratio = map(statistics.median, zip(*rounds, strict=True))
        ratios = ", ".join(f"{figures[2]:.2f}" for figures in rounds)
        print(f"| {title} | {with_scrub:.0f} | {without:.0f} | {ratio:.2f} | {ratios} |", flush=True)
