// Bull against kvs-server: queue_bull.js HOST PORT [PASSWORD]. Exits with an error if a check fails.
"use strict";

const assert = require("node:assert/strict");
const Queue = require("bull");
const { url, eventually, run } = require("./common");

const queue = new Queue("orders", url, { settings: { stalledInterval: 100 } });

// A worker takes a job and never renews its lock.
async function stalled() {
  const { id } = await queue.add({ number: 21 });
  const dead = new Queue("orders", url, { settings: { lockDuration: 100 } });
  assert.equal((await dead.getNextJob()).id, id);
  await dead.close(true);
  await queue.add({ number: 1 }, { delay: 100 });
  queue.process(async (job) => job.data.number * 2);
  await eventually("the stalled and the delayed job run", async () => (await queue.getCompletedCount()) === 2);
  assert.equal((await queue.getJob(id)).returnvalue, 42);
}

async function cleanUp() {
  await queue.pause();
  for (const jobId of ["mail-1", "mail-2", "report"]) await queue.add({}, { jobId });
  await queue.removeJobs("mail-*");
  assert.deepEqual((await queue.getWaiting()).map((job) => job.id), ["report"]);
  await queue.empty();
  assert.equal(await queue.count(), 0, "empty leaves jobs");
  assert.equal((await queue.clean(0, "completed", 1)).length, 1);
  await queue.obliterate();
  assert.equal(await queue.getCompletedCount(), 0, "obliterate leaves jobs");
}

run(() => stalled().then(cleanUp), "bull");
