"""arq workers compete for jobs: competing_arq.py HOST PORT [PASSWORD]. Exits with an error if a result is wrong.

A worker claims a job by watching a missing key, which exists only while the job runs. If another worker runs the whole
job meanwhile, the claim must fail. Otherwise arq replaces the job's result with the failure "job expired".
"""

import asyncio
import logging
import time

import arq
from arq.connections import RedisSettings
from arq.constants import default_queue_name, in_progress_key_prefix
from common import URL, connect
from workers import assert_squares, running, until

WORKERS = 4
JOBS = 300
# Long enough for another worker to claim and finish a job.
STALL_S = 0.15
SETTINGS = RedisSettings.from_dsn(URL)


async def square(_context, number):
    return number**2


async def stall_repeatedly():
    """Blocks the event loop, as a synchronous call of an application does. Some stalls then interrupt a claim."""
    while True:
        await asyncio.sleep(0.05)
        time.sleep(STALL_S)


async def work():
    # A warning for each failed job would push the results of other checks out of the report.
    logging.basicConfig(level=logging.ERROR)
    await asyncio.gather(arq.Worker([square], redis_settings=SETTINGS).async_run(), stall_repeatedly())


def is_idle(client):
    return client.zcard(default_queue_name) == 0 and not client.keys(f"{in_progress_key_prefix}*")


async def run_jobs():
    pool = await arq.create_pool(SETTINGS)
    jobs = [await pool.enqueue_job("square", number) for number in range(JOBS)]
    # arq takes an aborted transaction for a duplicate.
    assert all(jobs), f"{jobs.count(None)} of {JOBS} new jobs were dropped as duplicates"

    with connect() as client:
        until("all jobs have finished", lambda: is_idle(client))
    results = [(await job.result_info()).result for job in jobs]
    await pool.aclose()
    return results


with running(lambda _: asyncio.run(work()), WORKERS):
    assert_squares(asyncio.run(run_jobs()), JOBS)
print(f"arq {arq.VERSION}: {JOBS} jobs on {WORKERS} workers")
