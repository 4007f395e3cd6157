// BullMQ against kvs-server: queue_bullmq.js HOST PORT [PASSWORD]. Exits with an error if a check fails.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const { host, port, password, eventually, run } = require("./common");

const connection = { host, port: Number(port), password: password || undefined };
const PATIENCE_MS = 60_000;
const queue = new Queue("orders", { connection });
const events = new QueueEvents("orders", { connection, lastEventId: "0" });
const order = [];

async function work(job) {
  order.push(job.name);
  if (job.name === "parent") return Object.values(await job.getChildrenValues()).reduce((sum, value) => sum + value);
  if (job.attemptsMade < (job.data.failures ?? 0)) throw new Error("out of stock");
  await job.updateProgress(50);
  await job.log("packed");
  return job.data.number * 2;
}

const result = async (job) => (await job).waitUntilFinished(events, PATIENCE_MS);

// Jobs without a priority run first, and then those with the lowest number.
async function priorities() {
  await queue.pause();
  const jobs = [];
  for (const [name, priority] of [["third", 9], ["second", 1], ["first", 0]]) {
    jobs.push(await queue.add(name, { number: priority }, { priority, jobId: name }));
  }
  await queue.add("duplicate", {}, { jobId: "first" });
  assert.equal(await queue.count(), 3);
  await queue.resume();
  assert.deepEqual(await Promise.all(jobs.map(result)), [18, 2, 0]);
  assert.deepEqual(order, ["first", "second", "third"]);
  assert.equal((await queue.getJob("first")).progress, 50);
  assert.deepEqual((await queue.getJobLogs("first")).logs, ["packed"]);
}

async function delaysAndRetries() {
  const delayed = await queue.add("delayed", { number: 1 }, { delay: 200 });
  assert.equal(await result(delayed), 2);
  assert.ok((await queue.getJob(delayed.id)).processedOn >= delayed.timestamp + 200, "a delayed job ran early");
  assert.equal(await result(queue.add("retried", { number: 2, failures: 2 }, { attempts: 3, backoff: 20 })), 4);
  await assert.rejects(result(queue.add("failed", { failures: 2 }, { attempts: 2 })), /out of stock/);
  assert.deepEqual((await queue.getFailed()).map((job) => [job.name, job.attemptsMade]), [["failed", 2]]);
}

async function flow() {
  const children = [1, 2, 3].map((number) => ({ name: "child", queueName: "orders", data: { number } }));
  const tree = await new FlowProducer({ connection }).add({ name: "parent", queueName: "orders", children });
  assert.equal(await result(tree.job), 12);
}

// The collections of so many jobs have several pages.
async function bulk() {
  const numbers = Array.from({ length: 100 }, (_, number) => number);
  const jobs = await queue.addBulk(numbers.map((number) => ({ name: "bulk", data: { number } })));
  await result(jobs.at(-1));
  assert.deepEqual((await queue.getCompleted(0, 99)).map((job) => job.returnvalue / 2).sort((a, b) => a - b), numbers);
  assert.deepEqual(await queue.getJobCounts("completed", "failed", "active"), { completed: 109, failed: 1, active: 0 });
}

// A worker takes a job and never renews its lock.
async function stalled() {
  const job = await queue.add("stalled", { number: 21 });
  const dead = new Worker("orders", null, { connection, lockDuration: 100 });
  assert.equal((await dead.getNextJob("token")).id, job.id);
  await dead.close(true);
  const worker = new Worker("orders", work, { connection, stalledInterval: 100 });
  assert.equal(await result(job), 42);
  assert.equal((await queue.getJob(job.id)).stalledCounter, 1);
  await worker.close();
}

// BullMQ finds the workers of a queue by the names of their connections, in CLIENT LIST.
async function listedWorkers() {
  const idle = new Queue("idle", { connection });
  const listed = async () => (await idle.getWorkers()).map((client) => client.rawname.split(":w:")[1]).sort();
  const names = ["first", "second", "third"];
  const workers = [];
  for (const name of names) {
    workers.push(new Worker("idle", work, { connection, name }));
    await once(workers.at(-1), "ready");
  }
  assert.deepEqual(await listed(), names);
  await workers[0].close();
  await eventually("a closed worker leaves the list", async () => (await listed()).length < names.length);
  assert.deepEqual(await listed(), names.slice(1));
  await Promise.all(workers.map((worker) => worker.close()));
}

async function cleanUp() {
  for (const options of [{}, { priority: 1 }, { delay: 3_600_000 }]) await queue.add("unwanted", {}, options);
  await queue.drain(true);
  assert.equal(await queue.count(), 0, "drain leaves jobs");
  assert.equal((await queue.clean(0, 60, "completed")).length, 60);
  assert.equal(await queue.getCompletedCount(), 50);
  await queue.obliterate();
  assert.equal(await queue.getCompletedCount(), 0, "obliterate leaves jobs");
}

run(async () => {
  // A check for stalled jobs by this worker would block the next check for 30 s.
  const worker = new Worker("orders", work, { connection, skipStalledCheck: true });
  for (const part of [priorities, delaysAndRetries, flow, bulk]) await part();
  await worker.close();
  await stalled();
  await cleanUp();
  await listedWorkers();
}, "bullmq");
