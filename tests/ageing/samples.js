// Takes the samples of the test of ageing, from outside the processes. A figure has the name "SUBJECT: MEASURE".
"use strict";

const { lstatSync, readdirSync, readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const { servers } = require("../bench/queues/servers");
const { connect, newName, withClient } = require("./clients");

const MIB = 1 << 20;
const TICK_MS = 10;
// Keys expire and connections close in this time.
const SETTLE_MS = 500;
const IDLE_MS = 1000;

function cpuMs(pid) {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11, 13);
  return (Number(user) + Number(system)) * TICK_MS;
}

// The memory leaves out the mapped files, which the kernel can drop.
function processFigures(subject, pid) {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const field = (name) => Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(status)[1]);
  return {
    [`${subject}: memory MiB`]: (field("RssAnon") + field("VmSwap")) / 1024,
    [`${subject}: descriptors`]: readdirSync(`/proc/${pid}/fd`).length,
    [`${subject}: threads`]: field("Threads"),
    [`${subject}: mappings`]: readFileSync(`/proc/${pid}/maps`, "utf8").split("\n").length,
  };
}

// The sizes of all files and directories below a path, in bytes. Any of them may be deleted meanwhile.
function sizesBelow(path) {
  try {
    const found = lstatSync(path);
    const entries = found.isDirectory() ? readdirSync(path) : [];
    return [found.blocks * 512, ...entries.flatMap((name) => sizesBelow(`${path}/${name}`))];
  } catch (error) {
    if (error.code === "ENOENT") return [];
    throw error;
  }
}

function directoryFigures(subject, path) {
  const sizes = sizesBelow(path);
  return { [`${subject}: files`]: sizes.length, [`${subject}: disk MiB`]: sizes.reduce((sum, bytes) => sum + bytes) / MIB };
}

const archiveFigures = (path) => ({ "archive: objects": sizesBelow(path).length });

// The CPU time of an idle second, beside connections that watch many keys, or have a long transaction open.
async function idleCpuMs(port) {
  const [watching, queueing] = [connect(port), connect(port)];
  await watching.watch(Array.from({ length: 1000 }, (_, number) => `watched:by:an:idle:client:${number}`));
  await Promise.all([queueing.multi({ pipeline: false }), queueing.set(newName("key"), "v".repeat(32 * 1024))]);

  const { pid } = servers.get(port);
  const [before, began] = [cpuMs(pid), performance.now()];
  await sleep(IDLE_MS);
  const used = ((cpuMs(pid) - before) * 1000) / (performance.now() - began);

  watching.disconnect();
  queueing.disconnect();
  return used;
}

async function survivorFigures({ survivor, admin }) {
  await sleep(SETTLE_MS);
  const idle = await idleCpuMs(survivor);
  const metrics = await (await admin(survivor, "/metrics")).text();
  const keyspace = await withClient(survivor, (client) => client.info("keyspace"));
  return {
    ...processFigures("server", servers.get(survivor).pid),
    ...directoryFigures("server", `${process.env.DIRECTORY}/${survivor}`),
    "server: series": metrics.split("\n").filter((line) => /^\w/.test(line)).length,
    "server: hot keys KiB": Number(/^kvs_engine_hot_key_memory_bytes (\S+)/m.exec(metrics)[1]) / 1024,
    "server: keys": [...keyspace.matchAll(/:keys=(\d+)/g)].reduce((sum, [, keys]) => sum + Number(keys), 0),
    "server: idle CPU ms": idle,
  };
}

module.exports = { archiveFigures, cpuMs, directoryFigures, processFigures, survivorFigures };
