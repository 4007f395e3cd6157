"""Measures what a member needs for the example of sizing in docs/production.md. scripts/bench-sizing runs it.

sizing.py PROGRAMS DIRECTORY SESSIONS
"""

import asyncio
import json
import os
import random
import socket
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import islice
from pathlib import Path

from stores import CLIENT, DIRECTORY, SERVER, leads, memory_limit, request, running, server_flags, status, wait_for, wait_until_archived

SESSIONS = int(sys.argv[3])
ACTIVE_SESSIONS = SESSIONS // 10
WAITING_JOBS = SESSIONS // 10
REQUESTS_PER_SECOND = 2000
JOBS_PER_SECOND = 100
MEMORY_BYTES = 1 << 30
SECONDS = 60
CONNECTIONS = 60
PIPELINE = 1000

MEMBERS = range(3)
SIDEKIQ = Path(__file__).resolve().parent / "queues/sidekiq_jobs.rb"
# Both have 800 bytes, of which 80 are quotation marks.
SESSION = JOB = json.dumps({f"field-{number:02}": "v" * 24 for number in range(20)})


def store_session(number: int) -> bytes:
    return request("SET", f"session:{number:016}", SESSION, "EX", "86400")


def send_all(requests: Iterable[bytes], port: int) -> None:
    requests = iter(requests)
    with socket.create_connection(("127.0.0.1", port), 60) as client, client.makefile("rb") as replies:
        while batch := list(islice(requests, PIPELINE)):
            client.sendall(b"".join(batch))
            if any(replies.readline()[:1] not in (b"+", b":") for _ in batch):
                sys.exit("a write was refused")


def disk_bytes(directory: Path) -> int:
    total = 0
    for path in directory.rglob("*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


class Member:
    """A running member, with the peaks of its memory and disk space."""

    def __init__(self, stack: ExitStack, number: int, data: Path) -> None:
        flags = [f"--data-dir={data}", *server_flags(number, len(MEMBERS))]
        limited = stack.enter_context(memory_limit(f"member-{number}", MEMORY_BYTES))
        self.pid = stack.enter_context(running(*limited, SERVER, *flags)).pid
        self.data = data
        self.peak_disk_bytes = 0
        self.peak_memory_bytes = 0

    def sample(self) -> None:
        figures = dict(line.split(":", 1) for line in Path(f"/proc/{self.pid}/status").read_text().splitlines())
        memory = sum(int(figures[name].split()[0]) * 1024 for name in ("RssAnon", "VmPTE"))
        self.peak_memory_bytes = max(self.peak_memory_bytes, memory)
        self.peak_disk_bytes = max(self.peak_disk_bytes, disk_bytes(self.data))

    def cpu_seconds(self) -> float:
        user, system = Path(f"/proc/{self.pid}/stat").read_text().split()[13:15]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


@contextmanager
def sampling(members: list[Member]) -> Iterator[None]:
    is_done = threading.Event()

    def sample() -> None:
        while not is_done.wait(1):
            for member in members:
                member.sample()

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield
    finally:
        is_done.set()
        sampler.join()


async def ticks(per_second: float):
    """Yields at this rate, for SECONDS."""
    began = time.monotonic() + random.random() / per_second
    for number in range(round(per_second * SECONDS)):
        await asyncio.sleep(began + number / per_second - time.monotonic())
        yield number


async def browse(port: int) -> None:
    """Each request reads its session and renews its TTL. Every tenth one stores the session instead of renewing it."""
    replies, client = await asyncio.open_connection("127.0.0.1", port)
    async for tick in ticks(REQUESTS_PER_SECOND / CONNECTIONS):
        number = random.randrange(ACTIVE_SESSIONS)
        key = f"session:{number:016}"
        client.write(request("GET", key))
        if SESSION.encode() not in await replies.readline() + await replies.readline():
            sys.exit("a session is missing")

        client.write(store_session(number) if tick % 10 == 0 else request("EXPIRE", key, "86400"))
        if await replies.readline() not in (b"+OK\r\n", b":1\r\n"):
            sys.exit("a write was refused")


async def work(producer: subprocess.Popen) -> None:
    async def produce() -> None:
        async for number in ticks(JOBS_PER_SECOND):
            os.write(producer.stdin.fileno(), f"{number} 600 plain 0\n".encode())

    await asyncio.gather(produce(), *(browse(4301 + number % 3) for number in range(CONNECTIONS)))


def measure_cores(stack: ExitStack, members: list[Member], here: Path) -> list[float]:
    """Runs the workload, and returns the cores that each member has used."""
    log = here / "jobs.log"
    output = stack.enter_context(log.open("w"))
    stack.enter_context(running("ruby", SIDEKIQ, "work", "redis://127.0.0.1:4302", stdout=output))
    producer = stack.enter_context(running("ruby", SIDEKIQ, "add", "redis://127.0.0.1:4303", stdin=subprocess.PIPE))
    wait_for("the worker", lambda: "ready" in log.read_text())

    began = time.monotonic()
    before = [member.cpu_seconds() for member in members]
    asyncio.run(work(producer))
    wait_for("all jobs", lambda: log.read_text().count("done") >= JOBS_PER_SECOND * SECONDS)
    seconds = time.monotonic() - began
    print(f"the work of {SECONDS} s took {seconds:.1f} s")
    return [(member.cpu_seconds() - earlier) / seconds for member, earlier in zip(members, before)]


def measure_restore(here: Path) -> None:
    with memory_limit("restore", MEMORY_BYTES) as limited:
        began = time.monotonic()
        restore = [SERVER, "restore", f"--from={here / 'archive'}", "--until=latest", f"--data-dir={here / 'restored'}"]
        subprocess.run([*limited, *restore], check=True, stdout=sys.stderr)
    print(f"a restore: {time.monotonic() - began:.0f} s, {disk_bytes(here / 'restored') / 1e9:.2f} GB")


def measure(here: Path) -> None:
    with ExitStack() as stack:
        members = [Member(stack, number, here / str(number)) for number in MEMBERS]
        stack.enter_context(sampling(members))
        leader = wait_for("a leader", lambda: list(filter(leads, MEMBERS)))[0]

        send_all(map(store_session, range(SESSIONS)), 4301 + leader)
        send_all((request("LPUSH", "queue:waiting", JOB) for _ in range(WAITING_JOBS)), 4301 + leader)
        # These writes bring the log to the size at which compaction keeps it.
        send_all((store_session(random.randrange(ACTIVE_SESSIONS)) for _ in range(SESSIONS * 3 // 2)), 4301 + leader)
        stack.enter_context(running(CLIENT, f"--addr=127.0.0.1:{4301 + leader}", "archive", here / "archive"))
        wait_until_archived()

        cores = measure_cores(stack, members, here)
        wait_until_archived()
        for number, member in enumerate(members):
            print(
                f"{status(number)['replication']['role']}: {cores[number]:.2f} cores, "
                f"{member.peak_memory_bytes / 2**20:.0f} MiB without the page cache, {member.peak_disk_bytes / 1e9:.2f} GB on disk"
            )
    measure_restore(here)


with tempfile.TemporaryDirectory(dir=DIRECTORY) as directory:
    measure(Path(directory).resolve())
