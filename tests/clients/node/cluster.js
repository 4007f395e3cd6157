// The cluster client of ioredis, and BullMQ on it, through a failover and moves: cluster.js HOST PORT PASSWORD.
// See tests/bin/cluster-clients.
"use strict";

const assert = require("node:assert/strict");
const { Cluster } = require("ioredis");
const { Queue, Worker } = require("bullmq");
const { host, port, password, eventually, run } = require("./common");

const connect = () => new Cluster([{ host, port: Number(port) }], { redisOptions: { password } });

run(async () => {
  const [cluster, done] = [connect(), []];
  const queue = new Queue("{jobs}", { connection: connect() });
  new Worker("{jobs}", async (job) => done.push(job.data), { connection: connect() });
  await cluster.set("running:ioredis", 1);
  let count = 0;
  while (!(await cluster.exists("stop"))) {
    assert.equal(await cluster.incr(`node:count:${count % 7}`), Math.floor(count / 7) + 1);
    await queue.add("order", ++count);
  }
  await eventually("all jobs are done", () => done.length >= count);
  assert.deepEqual(
    done,
    Array.from({ length: count }, (_, index) => index + 1),
  );
}, "ioredis");
