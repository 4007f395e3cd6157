// Starts and kills the servers of queue.js and of the soak: three members, or Valkey with a replica and three Sentinels.
// The environment variables SERVER and VALKEY name the programs, and DIRECTORY holds their data.
"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { mkdirSync, writeFileSync } = require("node:fs");
const { createConnection } = require("node:net");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");

const { SERVER, VALKEY, DIRECTORY, CGROUPS } = process.env;
const PATIENCE_MS = 120_000;
const HOST = "127.0.0.1";

// The running servers, by client port.
const servers = new Map();
process.on("exit", () => servers.forEach((server) => server.kill("SIGKILL")));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(130));

function start(port, program, args) {
  mkdirSync(`${DIRECTORY}/${port}`, { recursive: true });
  // The server joins its cgroup before it starts, because it derives limits from the memory limit.
  const script = `${CGROUPS ? `echo $$ >${CGROUPS}-${port}/cgroup.procs && ` : ""}exec "$0" "$@" >>../${port}.log 2>&1`;
  servers.set(port, spawn("sh", ["-c", script, program, ...args.map(String)], { cwd: `${DIRECTORY}/${port}`, stdio: "ignore" }));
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
  flags: [],
  connection: { Connector: AnyMember },
  // Celery's address of the broker, for its process with this number. It tries the next member after a lost connection.
  broker: (number) => [0, 1, 2].map((step) => `redis://${HOST}:${group.ports[(number + step) % 3]}`).join(";"),
  peer: (port) => `${HOST}:${port + 1000}`,
  admin: (port, path) => fetch(`http://${HOST}:${port + 2000}${path}`),
  startAll() {
    this.ports.forEach((port) => this.start(port));
  },
  start(port) {
    const addresses = ["--addr", `${HOST}:${port}`, "--admin-addr", `${HOST}:${port + 2000}`];
    const members = ["--replication-members", this.ports.map(this.peer), "--replication-self", this.peer(port)];
    start(port, SERVER, ["--data-dir", "data", ...addresses, ...members, ...this.flags]);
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
  broker: () => SENTINELS.map((port) => `sentinel://${HOST}:${port}`).join(";"),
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

// Runs a script's main function, and exits with its outcome.
function run(main) {
  main().then(
    () => process.exit(0),
    (error) => {
      console.error(error);
      process.exit(1);
    },
  );
}

function print(name, cells) {
  console.log(name.padEnd(34) + cells.map((cell) => String(cell).padStart(16)).join(""));
}

module.exports = { HOST, ask, group, kill, print, run, servers, until, valkey };
