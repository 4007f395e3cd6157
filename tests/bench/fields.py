"""Measures what other clients notice when many fields of a hash expire at once. scripts/bench-fields runs it.

fields.py PROGRAMS DIRECTORY VALKEY FIELDS
"""

import itertools
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import redis
from stores import DIRECTORY, running, store, wait_for

VALKEY, FIELDS = sys.argv[3], int(sys.argv[4])
FIELDS_IN_COMMAND = 1000
# The time for which a client is measured, before the fields expire and from then on.
WINDOW_SECONDS = 15
# The client sends a GET and a SET, and then pauses for this long.
PAUSE_SECONDS = 0.002


@contextmanager
def valkey() -> Iterator[tuple[str, Path]]:
    flags = ["--bind", "127.0.0.1", "--port", "4301", "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
    with tempfile.TemporaryDirectory(dir=DIRECTORY) as here, running(VALKEY, "--dir", here, *flags):
        yield "127.0.0.1:4301", Path(here)


def responds(client: redis.Redis) -> bool:
    with suppress(redis.ConnectionError):
        return bool(client.ping())
    return False


def fill(client: redis.Redis, key: str, count: int, at: int) -> None:
    for first in range(0, count, FIELDS_IN_COMMAND):
        pairs = [(f"field {number}", "1") for number in range(first, min(count, first + FIELDS_IN_COMMAND))]
        client.execute_command("HSETEX", key, "EXAT", at, "FIELDS", len(pairs), *itertools.chain(*pairs))


def p99_ms(client: redis.Redis) -> list[float]:
    """The p99 of GET and of SET in one window."""
    times: dict[tuple[str, ...], list[float]] = {("GET", "other"): [], ("SET", "other", "1"): []}
    end = time.monotonic() + WINDOW_SECONDS
    while time.monotonic() < end:
        for command, took in times.items():
            began = time.monotonic()
            client.execute_command(*command)
            took.append(1000 * (time.monotonic() - began))
        time.sleep(PAUSE_SECONDS)
    return [statistics.quantiles(took, n=100)[-1] for took in times.values()]


def measure(client: redis.Redis, at: int, permanent: int) -> str:
    """Measures the window before the time `at`, and the one after it."""
    rest = at - WINDOW_SECONDS - 1 - time.time()
    if rest < 0:
        sys.exit("the hashes were not filled in time; try again on a quiet machine")
    time.sleep(rest)
    before = p99_ms(client)
    info_before = client.info()
    time.sleep(max(0, at - time.time()))
    length = client.hlen(f"hash {permanent}")
    after = p99_ms(client)
    info_after = client.info()
    counter = "expired_subkeys" if "expired_subkeys" in info_after else "expired_fields"
    cells = [f"{old:.2f} | {new:.2f} | {new / old:.1f}" for old, new in zip(before, after, strict=True)]
    cells += [f"{length:,}", f"{info_after[counter] - info_before[counter]:,}"]
    return " | ".join(cells + [str(info["used_memory"] >> 20) for info in (info_before, info_after)])


def compare(name: str, address: str) -> None:
    client = redis.Redis.from_url(f"redis://{address}", socket_timeout=60)
    wait_for("the server", lambda: responds(client))
    # The time of the fields must be chosen before they are written, so a tenth of them shows how long that takes.
    began = time.time()
    fill(client, "trial", FIELDS // 10, int(began) + 3600)
    client.delete("trial")
    filled_at = int(time.time() + 40 * (time.time() - began))
    times = [filled_at + 2 * WINDOW_SECONDS, filled_at + 4 * WINDOW_SECONDS + 5]
    client.hset("hash 1", "stays", "1")
    for permanent, at in enumerate(times):
        fill(client, f"hash {permanent}", FIELDS, at)
    for permanent, at in enumerate(times):
        print(f"| {name} | {permanent} | {measure(client, at, permanent)} |", flush=True)


print("| | fields that stay | GET before | after | factor | SET before | after | factor ", end="")
print("| HLEN | removed | MiB before | after |\n|---" + "|--:" * 11 + "|")
for title, server in [("one server", store(0, False)), ("three members", store(3, False)), ("Valkey", valkey())]:
    with server as (leader, _):
        compare(title, leader)
