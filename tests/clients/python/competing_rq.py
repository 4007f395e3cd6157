"""RQ workers compete for jobs: competing_rq.py HOST PORT [PASSWORD]. Exits with an error unless each job runs once, with
the right result.

Every fourth job depends on the job before it. RQ uses WATCH to add such a job while a worker finishes its dependency.
"""

import rq
from common import connect
from workers import assert_squares, running, until

WORKERS = 3
JOBS = 200


def work(_number):
    rq.Worker(["squares"], connection=connect()).work(logging_level="ERROR")


def have_all_ended(queue):
    if queue.count > 0:
        return False
    # After a conflict, RQ leaves a dependent job to this cleanup, also with Valkey. Workers run it only every ten minutes.
    queue.ready_job_registry.cleanup()
    return queue.finished_job_registry.count + queue.failed_job_registry.count >= JOBS


with running(work, WORKERS):
    queue = rq.Queue("squares", connection=connect())
    until("all workers have started", lambda: rq.Worker.count(queue=queue) == WORKERS)

    jobs = []
    for number in range(JOBS):
        dependency = jobs[-1] if number % 4 == 3 else None
        jobs.append(queue.enqueue("operator.mul", number, number, depends_on=dependency))
    until("all jobs have ended", lambda: have_all_ended(queue))

# A job has one result for each of its runs.
results = [result for job in jobs for result in job.results()]
assert_squares([result.return_value for result in results], JOBS)
workers = {result.worker_name for result in results}
assert len(workers) > 1, "one worker has run all jobs"
print(f"RQ {rq.VERSION}: {JOBS} jobs on {len(workers)} workers")
