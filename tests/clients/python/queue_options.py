"""The jobs of Celery, RQ and Huey are held with their usual options: queue_options.py HOST PORT [PASSWORD]. Exits with
an error if a check fails."""

import operator
import os
import subprocess
import sys
import time

import celery
import huey
from celery.contrib.testing.worker import start_worker
from common import SERVER, URL, connect, held_once

app = celery.Celery("shop", broker=URL, backend=f"{SERVER}/1")
# These are the options of Celery's recipe for priorities.
app.conf.broker_transport_options = {"priority_steps": list(range(10)), "sep": ":", "queue_order_strategy": "priority"}


@app.task(name="double")
def double(number):
    return 2 * number


def check_celery():
    with held_once("celery:3"), start_worker(app, perform_ping_check=False):
        assert double.apply_async([21], priority=3).get(60) == 42


def check_rq(prefix, *options):
    """RQ reads its prefix when it is imported, so it runs in processes of its own."""

    def start(command, *arguments):
        words = [sys.executable, "-m", "rq.cli", command, "--url", URL, "--quiet", *arguments]
        return subprocess.Popen(words, env=os.environ | {"RQ_KEY_PREFIX": prefix})

    assert start("enqueue", "--queue", "low", "math.factorial", ":5").wait(60) == 0
    worker, deadline = start("worker", *options, "high", "low"), time.monotonic() + 60
    try:
        with held_once(f"{prefix}:queue:low"):
            while connect().zcard(f"{prefix}:finished:low") == 0:
                assert time.monotonic() < deadline, f"the job of {prefix} does not finish"
                time.sleep(0.05)
    finally:
        worker.kill()


def check_huey(name, kind, is_blocking):
    queue = kind(name, url=URL, blocking=is_blocking)
    queue.task()(operator.add)(1, 2)
    with held_once(queue.storage.queue_key):
        assert queue.execute(queue.dequeue()) == 3


check_celery()
check_rq("rq", "--burst")
check_rq("shop")
check_rq("maps", "--burst")
check_rq("bank:rq")
check_huey("mail", huey.PriorityRedisHuey, is_blocking=True)
check_huey("reports", huey.PriorityRedisHuey, is_blocking=False)
check_huey("images", huey.RedisHuey, is_blocking=False)
print("Celery, RQ and Huey: all jobs were held, and none came back")
