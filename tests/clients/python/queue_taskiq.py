"""The jobs of TaskIQ's list broker are held: queue_taskiq.py HOST PORT [PASSWORD]. Exits with an error if a check fails."""

import asyncio

from common import URL, held_once
from taskiq.api import run_receiver_task
from taskiq_redis import ListQueueBroker, RedisAsyncResultBackend

broker = ListQueueBroker(URL).with_result_backend(RedisAsyncResultBackend(URL))


@broker.task(task_name="double")
async def double(number):
    return 2 * number


async def run_job():
    await broker.startup()
    worker = asyncio.create_task(run_receiver_task(broker))
    job = await double.kiq(21)
    assert (await job.wait_result(timeout=60)).return_value == 42
    worker.cancel()
    await broker.shutdown()


with held_once("taskiq"):
    asyncio.run(run_job())
print("TaskIQ: the job was held, and did not come back")
