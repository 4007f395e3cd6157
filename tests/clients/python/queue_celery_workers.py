"""Three Celery workers on different members share a queue: queue_celery_workers.py HOST PORT [PASSWORD]. Exits with an
error if a check fails.

The address gives each connection to the next member. It may also be a single server.
"""

import collections
import itertools
import multiprocessing
import time

import celery
from celery.contrib.testing.worker import start_worker
from common import SERVER, URL, connect

PATIENCE_S = 60
WORKERS = 3
TASKS = 36
app = celery.Celery("shop", broker=URL, backend=f"{SERVER}/1")
# The interval is the timeout of BRPOP. After a timeout, a worker would lose its place among the waiting workers.
app.conf.update(broker_transport_options={"polling_interval": PATIENCE_S})
processes = multiprocessing.get_context("fork")


@app.task
def worker_name():
    return processes.current_process().name


def work():
    with start_worker(app, perform_ping_check=False):
        time.sleep(10 * PATIENCE_S)


def connections():
    """Opens one connection after the other, and yields each with the process ID of its member."""
    while True:
        client = connect()
        yield client.info("server")["process_id"], client


def await_waiting(count):
    """INFO describes one member, so this adds up the blocked clients of all members."""
    deadline = time.monotonic() + PATIENCE_S
    while sum(client.info("clients")["blocked_clients"] for client in members.values()) != count:
        assert time.monotonic() < deadline, f"not within a minute: {count} workers wait"
        time.sleep(0.01)


members = dict(itertools.islice(connections(), WORKERS))
for number, member in zip(range(WORKERS), itertools.cycle(members)):
    # All workers open their connections in the same order. If each begins after another member, their pops do not
    # share a member.
    next(client for reached, client in connections() if reached == member)
    processes.Process(target=work, name=f"worker-{number}", daemon=True).start()
    await_waiting(number + 1)

# All workers wait before each task, so the shares do not depend on the speed of a worker.
shares = collections.Counter()
for _ in range(TASKS):
    await_waiting(WORKERS)
    shares[worker_name.delay().get(PATIENCE_S)] += 1
for process in processes.active_children():
    process.kill()
counts = [shares[f"worker-{number}"] for number in range(WORKERS)]
assert min(counts) >= TASKS / 4, f"a worker got less than a quarter of the tasks: {counts}"
print(f"Celery {celery.__version__}: the workers got {counts} tasks")
