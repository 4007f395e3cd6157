// The load of the BullMQ figures of `make bench-server`: bullmq_rate.js BACKLOG WARM_UP_JOBS AWAITED_REPLICAS HOST:PORT...
//
// Fills the queue, and prints "ready". Then each line "CONCURRENCY SECONDS SERVERS" on standard input starts a
// measurement, which prints its jobs per second and its number of jobs. Any error ends the process.
//
// Invariant: each completed job is replaced by a new one, so the backlog stays constant, and a job costs one `add` and
// one run.
"use strict";

const { createInterface } = require("node:readline");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");

const KEPT_EVENTS = 10_000;
const KEPT_JOBS = 1_000;
const BULK_JOBS = 500;
const data = { payload: "x".repeat(150) };

const [backlog, warmUpJobs, awaitedReplicas] = process.argv.slice(2, 5).map(Number);
const addresses = process.argv.slice(5).map((address) => address.split(":"));
const connections = addresses.map(([host, port]) => ({ host, port: Number(port) }));

function fail(error) {
  console.error(error.message);
  process.exit(1);
}

// Delays the reply of each script until WAIT has confirmed it. The scripts of one turn of the event loop share a WAIT.
function waitAfterScripts() {
  const send = Redis.prototype.sendCommand;
  Redis.prototype.sendCommand = function (command, stream) {
    const reply = send.call(this, command, stream);
    if (stream || !command.name.startsWith("eval")) return reply;
    this.nextWait ??= new Promise((resolve) => setImmediate(resolve)).then(() => {
      this.nextWait = null;
      return this.wait(awaitedReplicas, 0);
    });
    return Promise.all([reply, this.nextWait]).then(([result]) => result);
  };
}

if (awaitedReplicas > 0) waitAfterScripts();
const options = { defaultJobOptions: { removeOnComplete: KEPT_JOBS }, streams: { events: { maxLen: KEPT_EVENTS } } };
const queues = connections.map((connection) => new Queue("jobs", { connection, ...options }).on("error", fail));

async function fillBacklog() {
  const [queue] = queues;
  for (let missing = backlog - (await queue.getWaitingCount()); missing > 0; missing -= BULK_JOBS) {
    await queue.addBulk(Array.from({ length: Math.min(missing, BULK_JOBS) }, () => ({ name: "job", data })));
  }
}

// Adds and runs jobs until `isOver(added jobs, seconds)`, and then until as many are completed as were added.
async function run(queue, connection, concurrency, isOver) {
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
  const took = await new Promise((resolve) => {
    worker.on("completed", () => {
      completed += 1;
      if (!isOver(added, seconds())) add();
      else if (completed === added) resolve(seconds());
    });
    worker.run().catch(fail);
    while (added < concurrency) add();
  });
  // With a backlog, the worker completes a few more jobs while it closes.
  await worker.close();
  await fillBacklog();
  return [completed, took];
}

async function main() {
  await fillBacklog();
  await run(queues[0], connections[0], 50, (added) => added >= warmUpJobs);
  console.log("ready");
  for await (const line of createInterface(process.stdin)) {
    const [concurrency, duration, servers] = line.split(" ").map(Number);
    const isOver = (_, seconds) => seconds >= duration / servers;
    let [jobs, seconds] = [0, 0];
    // As behind a Service, the producer and the worker each spend an equal time on every server.
    for (let turn = 0; turn < servers; turn += 1) {
      const [completed, took] = await run(queues[turn], connections[(turn + 1) % servers], concurrency, isOver);
      [jobs, seconds] = [jobs + completed, seconds + took];
    }
    console.log(`${jobs / seconds} ${jobs}`);
  }
  await Promise.all(queues.map((queue) => queue.close()));
}

main().catch(fail);
