// Counts the BullMQ jobs that are lost or run twice while leaders are killed: on three members, and on Valkey with a
// replica and three Sentinels.
//
//   queue.js SERVER VALKEY DIRECTORY JOBS    scripts/bench-queue runs it
//
// Each round adds a share of the jobs. When half of them are acknowledged, the leader gets SIGKILL. It starts again
// after the round, and the next round begins when it has caught up. Both systems fsync before they acknowledge.
"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { mkdirSync, writeFileSync } = require("node:fs");
const { createConnection } = require("node:net");
const { resolve } = require("node:path");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");

const [SERVER, VALKEY, DIRECTORY] = process.argv.slice(2, 5).map((path) => resolve(path));
const JOBS = Number(process.argv[5]);
const KILLS = 10;
// How many jobs are being added at the same time, and how many are being run.
const CONCURRENCY = 16;
const PATIENCE_MS = 120_000;
const HOST = "127.0.0.1";
// A job whose worker never got it returns to the queue when its lock expires, after BullMQ's default of 30 s.
const RECOVERY = { stalledInterval: 5000, maxStalledCount: KILLS };

// The running servers, by client port.
const servers = new Map();
process.on("exit", () => servers.forEach((server) => server.kill("SIGKILL")));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130));

function start(port, program, args) {
  mkdirSync(`${DIRECTORY}/${port}`, { recursive: true });
  servers.set(port, spawn(program, args.map(String), { cwd: `${DIRECTORY}/${port}`, stdio: "ignore" }));
}

async function kill(port) {
  const server = servers.get(port);
  if (!server.kill("SIGKILL")) throw new Error(`the server at port ${port} has exited`);
  await once(server, "exit");
  servers.delete(port);
}

// Repeats `look` until it returns a true value.
async function until(what, look) {
  const deadline = performance.now() + PATIENCE_MS;
  for (let cause; ; await sleep(50)) {
    const found = await look().catch((error) => void (cause = error));
    if (found) return found;
    if (performance.now() > deadline) throw new Error(`timed out: ${what}`, { cause });
  }
}

async function ask(port, ...words) {
  const client = new Redis({ host: HOST, port, retryStrategy: () => null }).on("error", () => {});
  return client.call(...words).finally(() => client.disconnect());
}

// Gives each new connection to the next member, as a Kubernetes Service does.
class AnyMember extends Redis.AbstractConnector {
  static turn = 0;
  async connect() {
    this.stream = createConnection(group.ports[AnyMember.turn++ % group.ports.length], HOST);
    return this.stream;
  }
}

const group = {
  name: "three members",
  ports: [4301, 4302, 4303],
  connection: { Connector: AnyMember },
  peer: (port) => `${HOST}:${port + 1000}`,
  admin: (port, path) => fetch(`http://${HOST}:${port + 2000}${path}`),
  startAll() {
    this.ports.forEach((port) => this.start(port));
  },
  start(port) {
    const addresses = ["--addr", `${HOST}:${port}`, "--admin-addr", `${HOST}:${port + 2000}`];
    const members = ["--replication-members", this.ports.map(this.peer), "--replication-self", this.peer(port)];
    start(port, SERVER, ["--data-dir", "data", ...addresses, ...members]);
  },
  // The port of the leader, if all members are ready.
  async leaderOfAll() {
    let leader;
    for (const port of this.ports) {
      if (!(await this.admin(port, "/readyz")).ok) return undefined;
      if ((await (await this.admin(port, "/status")).json()).replication.role === "leader") leader = port;
    }
    return leader;
  },
};

const SENTINELS = [4321, 4322, 4323];
const valkey = {
  name: "Valkey, replica, Sentinel",
  ports: [4311, 4312],
  connection: { name: "queue", sentinels: SENTINELS.map((port) => ({ host: HOST, port })) },
  startAll() {
    this.start(this.ports[0], []);
    this.start(this.ports[1]);
    for (const port of SENTINELS) {
      const file = `${DIRECTORY}/sentinel-${port}.conf`;
      const settings = [`monitor queue ${HOST} ${this.ports[0]} 2`, "down-after-milliseconds queue 1000", "failover-timeout queue 5000"];
      writeFileSync(file, settings.map((setting) => `sentinel ${setting}\n`).join(""));
      start(port, VALKEY, [file, "--sentinel", "--bind", HOST, "--port", port]);
    }
  },
  // A killed primary returns as a replica, so that it accepts no writes before Sentinel demotes it.
  start(port, role = ["--replicaof", HOST, this.ports.find((other) => other !== port)]) {
    const durable = ["--appendonly", "yes", "--appendfsync", "always", "--save", ""];
    start(port, VALKEY, ["--bind", HOST, "--port", port, "--repl-diskless-sync-delay", 0, ...durable, ...role]);
  },
  // The port of the primary, if each Sentinel sees the other two, and a replica that is in sync.
  async leaderOfAll() {
    const replicas = new Set();
    for (const port of SENTINELS) {
      const [replica] = await ask(port, "SENTINEL", "REPLICAS", "queue");
      const field = (name) => replica[replica.indexOf(name) + 1];
      const others = await ask(port, "SENTINEL", "SENTINELS", "queue");
      if (others.length < 2 || field("flags") !== "slave" || field("master-link-status") !== "ok") return undefined;
      replicas.add(Number(field("port")));
    }
    return this.ports.find((port) => !replicas.has(port));
  },
};

// Adds the jobs with these numbers, and calls `acknowledge` with the time that each took. An application repeats an
// `add` that failed, and the job's id prevents a duplicate.
async function produce(queue, numbers, acknowledge) {
  const producer = async () => {
    while (numbers.length > 0) {
      const [number, began] = [numbers.shift(), performance.now()];
      await until("a job is acknowledged", () => queue.add("job", { number }, { jobId: `job-${number}` }));
      await acknowledge(number, performance.now() - began);
    }
  };
  await Promise.all(Array.from({ length: CONCURRENCY }, producer));
}

async function measure(system) {
  system.startAll();
  const whole = () => until(`${system.name}: all servers are ready`, () => system.leaderOfAll());
  let leader = await whole();
  const [waits, runs] = [new Map(), new Map()];
  const connection = { ...system.connection, retryStrategy: () => 50 };
  // Both report each lost connection as an error.
  const queue = new Queue("jobs", { connection }).on("error", () => {});
  const work = async ({ data: { number } }) => void runs.set(number, (runs.get(number) ?? 0) + 1);
  const worker = new Worker("jobs", work, { connection, concurrency: CONCURRENCY, ...RECOVERY }).on("error", () => {});

  for (let round = 0; round < KILLS; round += 1) {
    const numbers = [...Array(JOBS).keys()].filter((number) => number % KILLS === round);
    const killAt = waits.size + Math.ceil(numbers.length / 2);
    await produce(queue, numbers, (number, ms) => waits.set(number, ms).size === killAt && kill(leader));
    // A read waits for the next leader.
    await until("a leader responds", () => queue.getJobCounts());
    system.start(leader);
    leader = await whole();
  }
  await until("the queue is empty", async () => (await queue.getJobCountByTypes("waiting", "active")) === 0);
  await Promise.all([worker.close(), queue.close()]);
  await Promise.all([...servers.keys()].map(kill));

  const lost = [...waits.keys()].filter((number) => !runs.has(number));
  const repeated = [...runs.values()].filter((count) => count > 1);
  const longest = [...waits.values()].reduce((one, other) => Math.max(one, other));
  return [waits.size, runs.size, lost.length, repeated.length, Math.round(longest)];
}

function print(name, cells) {
  console.log(name.padEnd(26) + cells.map((cell) => String(cell).padStart(16)).join(""));
}

async function main() {
  if (!Number.isInteger(JOBS) || JOBS < KILLS) throw new Error(`JOBS must be a whole number of at least ${KILLS}`);
  print(`${JOBS} jobs, ${KILLS} kills`, ["acknowledged", "run", "lost", "run twice", "longest add, ms"]);
  for (const system of [group, valkey]) print(system.name, await measure(system));
}

main().then(
  () => process.exit(0),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
