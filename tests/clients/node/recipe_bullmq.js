// Obliterates a queue, adds jobs that reuse its ids, and follows the recipe of docs/backup.md. tests/bin/recipes runs it.
"use strict";

const assert = require("node:assert/strict");
const { execSync } = require("node:child_process");
const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { runInNewContext } = require("node:vm");
const { Queue, Worker } = require("bullmq");
const { host, port, eventually, run } = require("./common");

const JOBS = 300;

async function main() {
  const [recipe] = readFileSync("docs/backup.md", "utf8").match(/^### A BullMQ queue$.*?^###/ms);
  const connection = { host, port: Number(port) };
  const queue = new Queue("mail", { connection });
  const numbers = [...Array(2 * JOBS).keys()];
  const options = [{}, { priority: 3 }, { delay: 1000 }];
  const add = (some) => queue.addBulk(some.map((n) => ({ name: "send", data: { n }, opts: options[n % 3] })));
  await add(numbers.slice(0, JOBS));
  const before = new Date().toISOString();
  await sleep(5);
  await queue.obliterate();
  assert.equal((await add(numbers.slice(JOBS)))[0].id, "1");

  const ran = [];
  const processor = async (job) => void ran.push(job.data.n);
  new Worker("mail", processor, { connection });
  const command = recipe.match(/^kubectl .*/m)[0].replace("kubectl kvs restore orders", "kvs-client restore");
  execSync(command.replace(/14:\S+/, before), { stdio: "inherit" });
  const code = recipe.match(/```js\n(.*?)```/s)[1];
  await runInNewContext(`(async () => {${code}})()`, { Queue, Worker, connection, processor, setTimeout });
  await eventually("all jobs run", () => ran.length >= numbers.length);
  ran.sort((one, other) => one - other);
  assert.deepEqual(ran, numbers);
  assert.equal(String(execSync("kvs-client count restored:")).trim(), "0");
}

run(main, "bullmq");
