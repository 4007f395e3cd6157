"""Celery against kvs-server, as broker and result backend: queue_celery.py HOST PORT [PASSWORD]. Exits with an error if
a check fails."""

import logging
import os
import time

import celery
from celery.contrib.testing.worker import start_worker
from common import SERVER, URL, connect

PATIENCE_S = 60
app = celery.Celery("shop", broker=URL, backend=f"{SERVER}/1")
app.conf.update(task_acks_late=True, worker_prefetch_multiplier=0, broker_transport_options={"polling_interval": 0.1})
# One task is meant to fail.
logging.getLogger("celery.app.trace").disabled = True


@app.task
def add(one, other):
    return one + other


@app.task
def total(numbers):
    return sum(numbers)


@app.task
def clock():
    return time.time()


@app.task(bind=True, autoretry_for=(KeyError,), max_retries=2, default_retry_delay=0)
def flaky(task, failures):
    if task.request.retries < failures:
        raise KeyError("out of stock")
    return task.request.retries


client = connect()
abandoned = add.delay(20, 22)
# A worker takes the task and dies. Backdating the delivery saves the visibility timeout of an hour.
if os.fork() == 0:
    app.connection().channel().basic_get("celery")
    os._exit(0)
os.wait()
[delivery] = client.zrange("unacked_index", 0, -1)
client.zadd("unacked_index", {delivery: 1})
early = add.delay(1, 2)
assert client.llen("celery") == 1, "the task does not wait in the queue"
with start_worker(app, perform_ping_check=False, shutdown_timeout=PATIENCE_S):
    assert early.get(PATIENCE_S) == 3
    assert abandoned.get(PATIENCE_S) == 42
    assert (add.s(1, 2) | add.s(3) | add.s(4))().get(PATIENCE_S) == 10
    assert celery.chord(add.s(number, number) for number in range(30))(total.s()).get(PATIENCE_S) == 870
    assert flaky.delay(2).get(PATIENCE_S) == 2
    failed = flaky.delay(3)
    assert isinstance(failed.get(PATIENCE_S, propagate=False), KeyError) and failed.state == "FAILURE"
    began = time.time()
    assert clock.apply_async(countdown=0.2).get(PATIENCE_S) >= began + 0.2, "a delayed task ran early"
    # Remote control uses pub/sub for the request, and a list for the response.
    assert [list(reply.values()) for reply in app.control.ping(timeout=PATIENCE_S, limit=1)] == [[{"ok": "pong"}]]
assert client.exists("celery", "unacked", "unacked_index") == 0, "tasks are left"
# The stopped worker's last BRPOP may still wait on the default queue.
for priority in (0, 9):
    add.apply_async((1, 2), queue="unwanted", priority=priority)
app.select_queues("unwanted")
assert app.control.purge() == 2 and client.keys("unwanted*") == [], "purge leaves tasks"
early.forget()
assert app.AsyncResult(early.id).state == "PENDING", "forget leaves the result"
print(f"Celery {celery.__version__}: all well")
