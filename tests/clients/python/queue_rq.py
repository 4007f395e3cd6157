"""RQ against kvs-server: queue_rq.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

import os
import time
from datetime import timedelta

import rq
from common import connect


class Worker(rq.Worker):
    def unsubscribe(self):
        # RQ wakes this thread before it stops it. If the thread is faster, it waits again, for a minute.
        self.pubsub_thread.stop(timeout=0)
        super().unsubscribe()


client = connect()
queue = rq.Queue("reports", connection=client)
products = [queue.enqueue("operator.mul", number, 2) for number in range(20)]
dependent = queue.enqueue("operator.add", 1, 2, depends_on=products[-2:])
failing = queue.enqueue("operator.truediv", 1, 0, retry=rq.Retry(max=2))
urgent = queue.enqueue("operator.neg", 1, at_front=True)
scheduled = queue.enqueue_in(timedelta(hours=1), "operator.neg", 2)
assert len(queue) == 22 and queue.job_ids[0] == urgent.id and dependent.get_status() == "deferred"

# The worker forks a process for each job, and exits when the queue is empty.
worker = Worker([queue], connection=client)
worker.work(burst=True, logging_level="CRITICAL")

assert [job.return_value() for job in products] == list(range(0, 40, 2))
assert dependent.return_value() == 3 and urgent.latest_result(timeout=60).return_value == -1
assert failing.get_status() == "failed" and "ZeroDivisionError" in failing.latest_result().exc_string
assert queue.failed_job_registry.get_job_ids() == [failing.id]
assert queue.scheduled_job_registry.get_job_ids() == [scheduled.id]
assert len(queue) == 0 and queue.finished_job_registry.count == 22 and queue.started_job_registry.count == 0
worker.refresh()
assert (worker.successful_job_count, worker.failed_job_count) == (22, 3)
queue.failed_job_registry.requeue(failing)
assert queue.empty() == 1 and not client.exists(failing.key)

# A SimpleWorker runs jobs in its own process, so this job kills it. A later time saves waiting for the job's timeout.
fatal = queue.enqueue("os._exit", 0, retry=rq.Retry(max=1))
if os.fork() == 0:
    rq.SimpleWorker([queue], connection=client).work(burst=True, logging_level="CRITICAL")
    os._exit(1)
os.wait()
assert fatal.get_status() == "started" and len(queue) == 0
tomorrow = time.time() + 86_400
queue.started_job_registry.cleanup(tomorrow)
assert fatal.get_status() == "queued" and queue.job_ids == [fatal.id], "the dead worker's job does not return"
queue.finished_job_registry.cleanup(tomorrow)
assert queue.finished_job_registry.count == 0
queue.delete()
assert rq.Queue.all(client) == [] and not client.exists(fatal.key)
print(f"RQ {rq.VERSION}: all well")
