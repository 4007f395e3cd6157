// Valkey with two replicas and three Sentinels, in its safest settings: it fsyncs before it acknowledges, and refuses
// writes when no replica has responded for a second. The environment variable VALKEY names the program.
"use strict";

const assert = require("node:assert");
const { writeFileSync } = require("node:fs");
const { HOST, ask, start } = require("./servers");

const { VALKEY, DIRECTORY } = process.env;
const SAFEST = ["--appendonly", "yes", "--appendfsync", "always", "--save", "", "--min-replicas-to-write", 1, "--min-replicas-max-lag", 1];
const SENTINELS = [4321, 4322, 4323];

function startServer(port, primary) {
  const role = port === primary ? [] : ["--replicaof", HOST, primary];
  start(port, VALKEY, ["--bind", HOST, "--port", port, "--repl-diskless-sync-delay", 0, ...SAFEST, ...role]);
}

const askSentinels = (question) => Promise.all(SENTINELS.map((port) => ask(port, "SENTINEL", question, "queue")));

async function agreedPrimary() {
  const ports = (await askSentinels("GET-MASTER-ADDR-BY-NAME")).map(([, port]) => Number(port));
  assert.equal(new Set(ports).size, 1, "the Sentinels disagree");
  return ports[0];
}

const valkey = {
  name: "Valkey",
  ports: [4311, 4312, 4313],
  url: SENTINELS.map((port) => `sentinel://${HOST}:${port}`).join(";"),
  startAll() {
    this.ports.forEach((port) => startServer(port, this.ports[0]));
    for (const port of SENTINELS) {
      const file = `${DIRECTORY}/sentinel-${port}.conf`;
      const settings = [`monitor queue ${HOST} ${this.ports[0]} 2`, "down-after-milliseconds queue 1000", "failover-timeout queue 5000"];
      writeFileSync(file, settings.map((setting) => `sentinel ${setting}\n`).join(""));
      start(port, VALKEY, [file, "--sentinel", "--bind", HOST, "--port", port]);
    }
  },
  // A primary returns as a replica, so that it accepts no writes before Sentinel demotes it.
  async rejoin(port) {
    const primary = await agreedPrimary();
    assert.notEqual(primary, port, "the failover is not complete");
    startServer(port, primary);
  },
  // The port of the primary, if each Sentinel sees the other two, and two replicas that are in sync.
  async leaderOfAll() {
    const field = (replica, name) => replica[replica.indexOf(name) + 1];
    const isInSync = (replica) => field(replica, "flags") === "slave" && field(replica, "master-link-status") === "ok";
    const replicas = (await askSentinels("REPLICAS")).map((seen) => seen.filter(isInSync));
    if ([...replicas, ...(await askSentinels("SENTINELS"))].some((seen) => seen.length < 2)) return undefined;
    const primary = await agreedPrimary();
    return (await ask(primary, "INFO", "replication")).includes("good_slaves:2") ? primary : undefined;
  },
};

module.exports = { valkey };
