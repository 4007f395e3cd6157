// An application for the end-to-end test of hand-overs. It sends increments and BullMQ jobs to two stores at once, until
// its input ends. Each store has a worker.
//
//   hand_over.js FROM_IP TO_IP
//
// Each line of input gets a number as its response:
//   from, to   waits until that store has acknowledged and run more jobs
//   pause      the milliseconds from the last increment of FROM to the first one of TO; negative if they overlap
//   missing    the number of acknowledged increments and jobs that TO lacks
"use strict";

const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");

const ignore = () => {};

async function repeat(pause, step) {
  for (;;) {
    await step().catch(ignore);
    await sleep(pause);
  }
}

const [from, to] = process.argv.slice(2).map((host) => {
  const options = { host, port: 4000, maxRetriesPerRequest: null, connectTimeout: 500, retryStrategy: () => 200 };
  const connection = new Redis(options).on("error", ignore);
  const store = { connection, counts: [], jobs: [], ran: 0 };
  repeat(10, async () => store.counts.push({ value: await connection.incr("counter"), at: Date.now() }));
  connection.once("ready", () => {
    const queue = new Queue("orders", { connection }).on("error", ignore);
    new Worker("orders", async () => void (store.ran += 1), { connection }).on("error", ignore);
    const add = () => queue.add("job", {}, { jobId: `${host}-${Date.now()}` });
    repeat(100, async () => store.jobs.push(queue.toKey((await add()).id)));
  });
  return store;
});

async function progress(store) {
  const [jobs, ran] = [store.jobs.length + 10, store.ran + 10];
  while (store.jobs.length < jobs || store.ran < ran) await sleep(100);
  return store.counts.length;
}

const commands = {
  from: () => progress(from),
  to: () => progress(to),
  pause: () => to.counts[0].at - from.counts.at(-1).at,
  async missing() {
    const increments = from.counts.filter(({ value }) => value >= to.counts[0].value).length;
    return increments + from.jobs.length - (await to.connection.exists(from.jobs));
  },
};

(async () => {
  for await (const line of createInterface({ input: process.stdin })) console.log(await commands[line]());
  process.exit(0);
})();
