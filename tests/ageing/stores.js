// The two stores of the test of ageing, and what happens to each in a week besides its workloads.
//
// Invariant: the server at the port `survivor` is never restarted, and in a group it leads at the end of each week. So
// all samples come from one process in one role.
"use strict";

const { cpSync, readdirSync, readFileSync, rmSync } = require("node:fs");
const { HOST, execute, group, kill, launch, servers, start, until, whole } = require("../bench/queues/servers");
const { CLIENT_FLAGS, SERVER_FLAGS, reload, withClient } = require("./clients");
const { archiveFigures, cpuMs, directoryFigures, processFigures } = require("./samples");

const { CLIENT, SERVER, DIRECTORY } = process.env;
const [SURVIVOR, RESTARTED, REBUILT] = group.ports;
const FLAGS = [...SERVER_FLAGS, "--queues", "events,queue:lost"];

const dataOf = (port) => `${DIRECTORY}/${port}/data`;
const isReady = async (port) => (await group.admin(port, "/readyz")).ok;
const leads = async (port) => (await (await group.admin(port, "/status")).json()).replication.role === "leader";

// A server makes one backup at a time, and refuses this one while the archiver takes a base.
async function backUp() {
  const attempt = () => execute(CLIENT, "backup", "copy", "--addr", `${HOST}:${SURVIVOR}`, ...CLIENT_FLAGS);
  await until("a backup succeeds", () => attempt().then(() => true));
  rmSync(`${DIRECTORY}/copy`, { recursive: true });
}

// Starts a server on the data of a killed one, and returns the figures of that start.
async function timeRestart(store) {
  const began = performance.now();
  store.start(RESTARTED);
  await until("the server has restarted", () => isReady(RESTARTED));
  return { "restart: ms": performance.now() - began, "restart: CPU ms": cpuMs(servers.get(RESTARTED).pid) };
}

async function whileSurvivorIsFrozen(work) {
  const server = servers.get(SURVIVOR);
  const tasks = `/proc/${server.pid}/task`;
  const isStopped = (task) => readFileSync(`${tasks}/${task}/stat`, "utf8").includes(") T ");
  server.kill("SIGSTOP");
  await until("the server is frozen", async () => readdirSync(tasks).every(isStopped));
  await work();
  server.kill("SIGCONT");
}

const oneServer = {
  name: "one server",
  ports: [SURVIVOR],
  survivor: SURVIVOR,
  weeksToFillLogs: 3,
  admin: group.admin,
  start(port) {
    start(port, SERVER, ["--data-dir", "data", "--addr", `${HOST}:${port}`, "--admin-addr", `${HOST}:${port + 2000}`, ...FLAGS]);
  },
  async begin() {
    this.start(SURVIVOR);
    await until("the server is ready", () => isReady(SURVIVOR));
  },
  // Returns the figures that only this store has. Another process restarts on a copy of the files.
  async week(_number, runWorkloads) {
    await Promise.all([runWorkloads(), backUp()]);
    await reload();

    await whileSurvivorIsFrozen(() => cpSync(dataOf(SURVIVOR), dataOf(RESTARTED), { recursive: true }));
    const restart = await timeRestart(this);
    await kill(RESTARTED);
    rmSync(dataOf(RESTARTED), { recursive: true });
    return restart;
  },
};

async function electAnother() {
  await whileSurvivorIsFrozen(() => until("another member leads", async () => (await leads(RESTARTED)) || leads(REBUILT)));
  await until("the survivor follows", async () => (await whole()) !== SURVIVOR);
}

// Kills the other two members, and first starts the one that has missed a write. Only the survivor can win then.
async function electSurvivor() {
  const leader = await whole();
  if (leader === SURVIVOR) return;

  const follower = leader === RESTARTED ? REBUILT : RESTARTED;
  await kill(follower);
  await withClient(SURVIVOR, (client) => client.incr("elections"));
  await kill(leader);

  group.start(follower);
  await until("the survivor leads", () => leads(SURVIVOR));
  group.start(leader);
  await whole();
}

async function rebuild() {
  await kill(REBUILT, "SIGTERM");
  rmSync(dataOf(REBUILT), { recursive: true });
  group.start(REBUILT);
  await whole();
}

const threeMembers = {
  name: group.name,
  ports: group.ports,
  survivor: SURVIVOR,
  weeksToFillLogs: 10,
  admin: group.admin,
  async begin() {
    group.flags = [...FLAGS, "--replication-archived", "true"];
    group.startAll();
    await electSurvivor();
    const flags = ["--interval", "1s", "--keep", "10s", "--addr", `${HOST}:${SURVIVOR}`, ...CLIENT_FLAGS];
    this.archiver = launch(CLIENT, "archive", "archive", ...flags);
  },
  // Returns the figures that only this store has.
  async week(number, runWorkloads) {
    if (number % 3 === 1) await electAnother();
    await Promise.all([runWorkloads(), backUp()]);
    await reload();
    await electSurvivor();
    if (number % 3 === 2) await rebuild();

    await kill(RESTARTED);
    const restart = await timeRestart(group);
    await electSurvivor();
    return {
      ...restart,
      ...directoryFigures("restarted member", `${DIRECTORY}/${RESTARTED}`),
      ...directoryFigures("rebuilt member", `${DIRECTORY}/${REBUILT}`),
      ...processFigures("archiver", this.archiver.pid),
      ...archiveFigures(`${DIRECTORY}/archive`),
    };
  },
};

module.exports = { STORES: { server: oneServer, members: threeMembers } };
