"""A producer or a worker of RQ; see library.js. The worker has two queues, so it pops with BLPOP."""

import ctypes
import datetime
import os
import re
import signal
import time

import redis
import rq
from roles import ROLE, URL, import_guide, produce, say

QUEUES = ["even", "odd"]
RETRY = rq.Retry(max=3, interval=1)
MAINTENANCE_SECONDS = 10
PR_SET_PDEATHSIG = 1

guide = import_guide("RQ")


class Worker(rq.Worker):
    """Shortens the locks of RQ's maintenance. After a fault, they would delay it for up to 15 minutes."""

    def clean_registries(self):
        for queue in self.queues:
            for lock in queue.registry_cleaning_key, queue.started_job_registry.cleanup_lock_key:
                self.connection.expire(lock, MAINTENANCE_SECONDS, lt=True)
        super().clean_registries()


def connect():
    sentinels = [(host, int(port)) for host, port in re.findall(r"sentinel://([\d.]+):(\d+)", URL)]
    if sentinels:
        return redis.Sentinel(sentinels, **guide.options).master_for("queue")
    return redis.from_url(URL, **guide.options)


def job(number, _payload, kind, job_ms):
    say(f"began {number}")
    time.sleep(job_ms / 1000)
    if kind == "retried" and rq.get_current_job().retries_left == RETRY.max:
        say(f"failed {number}")
        raise RuntimeError("the first attempt fails")
    say(f"done {number}")


def add(number, payload, kind, job_ms):
    queue = rq.Queue(QUEUES[number % len(QUEUES)], connection=store)
    call = ("__main__.job", number, payload, kind, job_ms)
    if kind == "scheduled":
        queue.enqueue_in(datetime.timedelta(seconds=5), *call, retry=RETRY)
    else:
        queue.enqueue(*call, retry=RETRY)


def work():
    # The scheduler and the running job are child processes. They must die with a killed worker, as they do in a pod.
    libc = ctypes.CDLL(None)
    os.register_at_fork(after_in_child=lambda: libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL))

    # By default, RQ looks for the jobs and the scheduler of a dead worker every ten minutes.
    intervals = {"maintenance_interval": MAINTENANCE_SECONDS, "job_monitoring_interval": 5}
    worker = Worker(QUEUES, connection=store, worker_ttl=20, **intervals)
    say("ready")
    worker.work(with_scheduler=True, logging_level="ERROR")


store = connect()
if ROLE == "produce":
    produce(add, redis.RedisError)
else:
    work()
