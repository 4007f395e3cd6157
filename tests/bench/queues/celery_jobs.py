"""A producer or a worker of Celery; see library.js."""

import os
import time

import celery
import celery.exceptions
import celery.signals
import kombu.exceptions
import redis
from kombu.transport.redis import QoS
from roles import ROLE, URL, produce, say

app = celery.Celery("jobs", broker=URL)
app.conf.update(
    task_acks_late=True,
    broker_channel_error_retry=True,
    worker_enable_remote_control=False,
    broker_transport_options={
        "socket_connect_timeout": 2,
        "socket_timeout": 5,
        "visibility_timeout": 30,
        # By default, only every tenth check looks for the jobs of dead workers, which is once in 100 s.
        "unacked_restore_throttle": 1,
        "unacked_mutex_expire": 10,
        "master_name": "queue",
    },
)
# The benchmark follows docs/job-queues.md. The soak needs prompt refusals on its full volumes.
if os.environ.get("AS_IN_GUIDE"):
    app.conf.update(worker_concurrency=4, task_publish_retry_policy={"max_retries": 30})
else:
    app.conf.update(worker_pool="solo")


class KeptTask(celery.Task):
    """Returns to the queue if its retry can't be sent. Celery's default drops it."""

    def retry(self, *args, **options):
        try:
            return super().retry(*args, **options)
        except celery.exceptions.Reject as error:
            print(f"cannot send the retry of job {self.request.args[0]}: {error.reason!r}")
            raise celery.exceptions.Reject(error.reason, requeue=True) from error


@app.task(name="job", base=KeptTask, bind=True)
def job(task, number, _payload, kind, job_ms):
    say(f"began {number}")
    if kind == "retried" and task.request.retries == 0:
        say(f"failed {number}")
        raise task.retry(countdown=1)
    time.sleep(job_ms / 1000)
    say(f"done {number}")


def append_or_log(qos, message, tag, append=QoS.append):
    """Names a job that the worker has received and then drops, so that a loss can be traced."""
    try:
        append(qos, message, tag)
    except redis.RedisError as error:
        print(f"cannot record job {message.payload[0][0]} in unacked: {error!r}")
        raise


def add(number, payload, kind, job_ms):
    job.apply_async((number, payload, kind, job_ms), countdown=5 if kind == "scheduled" else None)


if ROLE == "produce":
    # kombu raises AttributeError if it reconnects while it declares the queue.
    produce(add, (AttributeError, kombu.exceptions.OperationalError, redis.RedisError))
else:
    QoS.append = append_or_log
    celery.signals.worker_ready.connect(lambda **_: say("ready"), weak=False)
    app.worker_main(["--quiet", "worker", "--without-gossip", "--without-mingle", "--without-heartbeat"])
