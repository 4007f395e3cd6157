// BullMQ with the timeouts of docs/job-queues.md, behind silent_proxy.js: timeouts_bullmq.js HOST PORT [PASSWORD].
"use strict";

const assert = require("node:assert/strict");
const { Queue, QueueEvents, Worker } = require("bullmq");
const { host, port, password, run } = require("./common");

const connection = { host, port: Number(port), password, connectTimeout: 2000, socketTimeout: 15_000 };

run(async () => {
  const queue = new Queue("orders", { connection });
  const events = new QueueEvents("orders", { connection, lastEventId: "0" });
  const worker = new Worker("orders", async (job) => job.data * 2, { connection });
  for (const emitter of [queue, events, worker]) await emitter.on("error", () => {}).waitUntilReady();
  for (const jobId of ["before", "silence-1", "after"]) {
    const job = await queue.add("order", 21, { jobId });
    assert.equal(await job.waitUntilFinished(events, 120_000), 42);
  }
  assert.equal(await queue.getCompletedCount(), 3, "a resent job with an id is added twice");
}, "bullmq");
