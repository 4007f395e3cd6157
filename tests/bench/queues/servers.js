// Starts and kills the servers of queue.js and of the soak, and describes a group of three members. The environment
// variable SERVER names their program, and DIRECTORY holds their data. A server's group id is its port; see network.js.
"use strict";

const assert = require("node:assert");
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { mkdirSync, openSync, readdirSync, rmSync } = require("node:fs");
const { createConnection } = require("node:net");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const { memberFlags } = require("../../lib/members.js");

const { SERVER, DIRECTORY, CGROUPS } = process.env;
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
  servers.set(port, spawn("sh", ["-c", script, program, ...args.map(String)], { cwd: `${DIRECTORY}/${port}`, gid: port, stdio: "ignore" }));
}

async function kill(port, signal = "SIGKILL") {
  const server = servers.get(port);
  if (!server.kill(signal)) throw new Error(`the server at port ${port} has exited`);
  await once(server, "exit");
  servers.delete(port);
}

// Kills all servers, and deletes their data and that of the servers that were killed before.
async function removeAll() {
  for (const port of servers.keys()) await kill(port);
  for (const port of readdirSync(DIRECTORY).filter(Number)) rmSync(`${DIRECTORY}/${port}`, { recursive: true });
}

// Starts a program that ends with this one at the latest. Its log has the name of its first argument.
function launch(program, ...args) {
  const log = openSync(`${DIRECTORY}/${args[0]}.log`, "a");
  const child = spawn(program, args, { cwd: DIRECTORY, stdio: ["ignore", log, log] });
  const stop = () => child.kill("SIGKILL");
  process.on("exit", stop);
  return child.on("exit", () => process.off("exit", stop));
}

// Fails unless the program exits with 0.
async function execute(program, ...args) {
  const [code] = await once(launch(program, ...args), "exit");
  assert.equal(code, 0, `${args[0]} has failed`);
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

// Waits until all servers are ready, and returns the port of the leader.
const whole = (system = group) => until(`${system.name}: all servers are ready`, () => system.leaderOfAll());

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
  peer: (port) => `${HOST}:${port + 1000}`,
  admin: (port, path, options) => fetch(`http://${HOST}:${port + 2000}${path}`, options),
  startAll() {
    this.ports.forEach((port) => this.start(port));
  },
  start(port) {
    const addresses = ["--addr", `${HOST}:${port}`, "--admin-addr", `${HOST}:${port + 2000}`];
    const members = memberFlags(this.peer(port), this.ports.map(this.peer));
    start(port, SERVER, ["--data-dir", "data", ...addresses, ...members, ...this.flags]);
  },
  async rejoin(port) {
    this.start(port);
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

module.exports = { HOST, ask, execute, group, kill, launch, print, removeAll, run, servers, start, until, whole };
