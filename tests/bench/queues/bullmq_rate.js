// The load of the BullMQ figures of `make bench-server`: bullmq_rate.js PORT BACKLOG WARM_UP_JOBS.
//
// Fills the queue, and prints "ready". Then each line "CONCURRENCY SECONDS" on standard input starts a measurement,
// which prints its jobs per second and its number of jobs. Any error ends the process.
//
// Invariant: each completed job is replaced by a new one, so the backlog stays constant, and a job costs one `add` and
// one run.
"use strict";

const { createInterface } = require("node:readline");
const { Queue, Worker } = require("bullmq");

const KEPT_EVENTS = 10_000;
const KEPT_JOBS = 1_000;
const BULK_JOBS = 500;
const data = { payload: "x".repeat(150) };

const [port, backlog, warmUpJobs] = process.argv.slice(2).map(Number);
const connection = { host: "127.0.0.1", port };

function fail(error) {
  console.error(error.message);
  process.exit(1);
}

const queue = new Queue("jobs", {
  connection,
  defaultJobOptions: { removeOnComplete: KEPT_JOBS },
  streams: { events: { maxLen: KEPT_EVENTS } },
}).on("error", fail);

async function fillBacklog() {
  for (let missing = backlog - (await queue.getWaitingCount()); missing > 0; missing -= BULK_JOBS) {
    await queue.addBulk(Array.from({ length: Math.min(missing, BULK_JOBS) }, () => ({ name: "job", data })));
  }
}

// Adds and runs jobs until `isOver(added jobs, seconds)`, and then until as many are completed as were added.
async function run(concurrency, isOver) {
  const worker = new Worker("jobs", async () => {}, { connection, concurrency, autorun: false });
  worker.on("error", fail).on("failed", (_, error) => fail(error));
  await worker.waitUntilReady();
  const began = performance.now();
  const seconds = () => (performance.now() - began) / 1000;
  let [added, completed] = [0, 0];
  const add = () => {
    added += 1;
    queue.add("job", data).catch(fail);
  };
  const rate = await new Promise((resolve) => {
    worker.on("completed", () => {
      completed += 1;
      if (!isOver(added, seconds())) add();
      else if (completed === added) resolve(completed / seconds());
    });
    worker.run().catch(fail);
    while (added < concurrency) add();
  });
  // With a backlog, the worker completes a few more jobs while it closes.
  await worker.close();
  await fillBacklog();
  return [rate, completed];
}

async function main() {
  await fillBacklog();
  await run(50, (added) => added >= warmUpJobs);
  console.log("ready");
  for await (const line of createInterface(process.stdin)) {
    const [concurrency, duration] = line.split(" ").map(Number);
    console.log((await run(concurrency, (_, seconds) => seconds >= duration)).join(" "));
  }
  await queue.close();
}

main().catch(fail);
