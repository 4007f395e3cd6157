"""A producer or a worker of Celery; see library.js."""

import celery
import kombu.exceptions
import redis
from kombu.transport.redis import QoS
from roles import ROLE, URL, produce, say

app = celery.Celery("jobs", broker=URL)
app.conf.update(
    task_acks_late=True,
    broker_channel_error_retry=True,
    worker_enable_remote_control=False,
    broker_transport_options={"visibility_timeout": 15, "unacked_mutex_expire": 10, "master_name": "queue"},
)
# By default, only every tenth check looks for the jobs of dead workers, which is once in 100 s.
restore_visible = QoS.restore_visible
QoS.restore_visible = lambda qos, **_: restore_visible(qos, num=1000, interval=1)


@app.task(name="job")
def job(number, _payload):
    say(f"done {number}")


if ROLE == "produce":
    produce(job.delay, (kombu.exceptions.OperationalError, redis.RedisError))
else:
    app.worker_main(["--quiet", "worker", "--pool=solo", "--without-gossip", "--without-mingle", "--without-heartbeat"])
