// Runs BullMQ with the options of docs/sharing.md, while ioredis monitors: sharing.js OPTIONS PORT TOKEN OWNER_TOKEN.
// python/sharing.py runs it.
"use strict";

const assert = require("node:assert/strict");
const { on } = require("node:events");
const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const Redis = require("ioredis");

const [example, port, password, ownerPassword] = process.argv.slice(2);
const connection = { host: "127.0.0.1", port: Number(port), password };
const options = require(example)(connection);

async function main() {
  const monitor = await new Redis({ ...connection, password: ownerPassword }).monitor();
  const requests = on(monitor, "monitor");

  const queue = new Queue("letters", options);
  const events = new QueueEvents("letters", options);
  await events.waitUntilReady();
  new Worker("letters", async (job) => job.name, options);

  const delayed = await queue.add("later", {}, { delay: 100, priority: 1 });
  assert.equal(await delayed.waitUntilFinished(events), "later");
  const children = [{ name: "child", queueName: "letters" }];
  const flow = await new FlowProducer(options).add({ name: "parent", queueName: "letters", children });
  assert.equal(await flow.job.waitUntilFinished(events), "parent");

  for await (const [, words, sender] of requests) {
    if (sender === "lua" && words[1]?.startsWith("mail:letters:")) process.exit(0);
  }
}

main();
