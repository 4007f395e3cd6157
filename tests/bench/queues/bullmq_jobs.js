// A producer or a worker of BullMQ; see library.js.
"use strict";

const { createInterface } = require("node:readline");
const { Queue, Worker } = require("bullmq");

const [role, url] = process.argv.slice(2);
const connection = { url, retryStrategy: () => 100 };
const report = (error) => console.error(error.message);

async function produce() {
  const queue = new Queue("jobs", { connection }).on("error", report);
  for await (const line of createInterface(process.stdin)) {
    const [number, bytes] = line.split(" ").map(Number);
    const added = queue.add("job", { number, payload: "x".repeat(bytes) }, { jobId: `job-${number}`, removeOnComplete: true });
    console.log(await added.then(() => "added", () => "refused"));
  }
}

if (role === "produce") produce();
else {
  const options = { connection, concurrency: 4, lockDuration: 15_000, stalledInterval: 5000, maxStalledCount: 100 };
  new Worker("jobs", async ({ data }) => console.log(`done ${data.number}`), options).on("error", report);
}
