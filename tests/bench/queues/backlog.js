// Measures how fast the workers of one library work off a backlog of jobs that do nothing.
"use strict";

const { readFileSync } = require("node:fs");
const { Library } = require("./library");
const { JOB_BYTES, WORKERS } = require("./losses");
const { servers, until } = require("./servers");

const TICK_MS = 10;

function cpuMs({ pid }) {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(" ").slice(13, 15).map(Number);
  return (user + system) * TICK_MS;
}

// Returns the jobs per second, and the CPU time of all servers for a job. The first tenth of the jobs is a warm-up.
async function workOff(system, name, jobs) {
  const library = new Library(name, system.url);
  for (let number = 0; number < jobs; number += 1) await until(`${name} adds a job`, () => library.add(number, JOB_BYTES));
  const sampleAt = async (count) => {
    await until(`${name} runs ${count} jobs`, async () => library.runs.size >= count);
    return { jobs: library.runs.size, ms: performance.now(), cpuMs: [...servers.values()].reduce((sum, server) => sum + cpuMs(server), 0) };
  };
  const [first, last] = await Promise.all([sampleAt(jobs / 10), sampleAt(jobs), library.startWorkers(system.url, WORKERS)]);
  library.stop();
  const measured = last.jobs - first.jobs;
  return { rate: (1000 * measured) / (last.ms - first.ms), cpuMs: (last.cpuMs - first.cpuMs) / measured };
}

module.exports = { workOff };
