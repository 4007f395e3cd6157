// An application for the end-to-end tests of restores. It adds and runs BullMQ jobs until its input ends, and never
// starts again.
//
//   going_back.js HOST [cluster]
//
// Each line of input gets a number as its response:
//   progress   waits until more jobs were acknowledged and run
//   flush      runs FLUSHALL on all shards; the number of jobs that were acknowledged before it
//   missing    the number of these jobs that the store lacks
"use strict";

const { execFileSync } = require("node:child_process");
const dns = require("node:dns");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");

const [host, isCluster] = process.argv.slice(2);
const ignore = () => {};

// A node has no resolver for the names of Services.
const [lookup, addresses] = [dns.lookup, new Map()];
dns.lookup = (name, ...rest) => {
  const [service, namespace] = name.split(".");
  const get = ["get", "service", service, "--namespace", namespace, "--output=jsonpath={.spec.clusterIP}"];
  if (name.endsWith(".svc") && !addresses.has(name)) addresses.set(name, String(execFileSync("kubectl", get)));
  lookup(addresses.get(name) ?? name, ...rest);
};

const options = { maxRetriesPerRequest: null, connectTimeout: 2000 };
const client = isCluster
  ? new Redis.Cluster([{ host, port: 4000 }], { redisOptions: options, dnsLookup: (name, done) => done(null, name) })
  : new Redis({ host, port: 4000, ...options });
client.on("error", ignore);

const acknowledged = [];
let [ran, flushed] = [0, []];
// The slots of these names are 3300 and 15495.
for (const name of ["{b}", "{a}"]) {
  const queue = new Queue(name, { connection: client }).on("error", ignore);
  new Worker(name, async () => void (ran += 1), { connection: client }).on("error", ignore);
  (async () => {
    for (let number = 0; ; number += 1) {
      const added = queue.add("job", {}, { jobId: `job-${number}` });
      await added.then(({ id }) => acknowledged.push(queue.toKey(id)), ignore);
      await sleep(100);
    }
  })();
}

const commands = {
  async progress() {
    const [wantsAcknowledged, wantsRan] = [acknowledged.length + 20, ran + 20];
    while (acknowledged.length < wantsAcknowledged || ran < wantsRan) await sleep(100);
    return ran;
  },
  async flush() {
    flushed = [...acknowledged];
    for (const shard of isCluster ? client.nodes("master") : [client]) await shard.flushall();
    return flushed.length;
  },
  async missing() {
    const found = await Promise.all(flushed.map((key) => client.exists(key)));
    return found.filter((count) => count === 0).length;
  },
};

(async () => {
  for await (const line of createInterface({ input: process.stdin })) console.log(await commands[line]());
  process.exit(0);
})();
