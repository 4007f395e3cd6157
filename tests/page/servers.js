// Starts real servers and a real Chromium, for the tests and the screenshot of the status page.
//
// Invariants: servers listen on loopback only. `close` ends every process and deletes the data.

const { execFileSync, spawn } = require("node:child_process");
const { once } = require("node:events");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { chromium } = require("playwright-core");
const { memberFlags } = require("../lib/members.js");

const PROGRAMS = path.resolve(process.env.KVS_PROGRAMS ?? path.join(__dirname, "../../target/debug"));
/** How long to wait for an event, with a margin for a busy machine. */
const PATIENCE_MS = 120_000;

/** Numbered servers on one loopback address. */
class Servers {
  #directory = fs.mkdtempSync(path.join(os.tmpdir(), "kvs-page-"));
  #processes = new Map();

  constructor(host) {
    this.host = host;
  }

  addr = (number) => `${this.host}:${4000 + number}`;
  peer = (number) => `${this.host}:${5000 + number}`;
  url = (number) => `http://${this.host}:${9090 + number}/`;

  #spawn(name, program, flags) {
    this.#processes.set(
      name,
      spawn(path.join(PROGRAMS, program), flags, { cwd: this.#directory, env: {}, stdio: "ignore" }),
    );
  }

  start(number, ...flags) {
    const own = [
      "--data-dir",
      `${number}`,
      "--addr",
      this.addr(number),
      "--admin-addr",
      new URL(this.url(number)).host,
    ];
    this.#spawn(number, "kvs-server", [...own, ...flags]);
  }

  /** Starts a member of the group of these servers. */
  startMember(number, group, ...flags) {
    this.start(number, ...memberFlags(this.peer(number), group.map(this.peer)), ...flags);
  }

  /** Runs a command of the client until the end. */
  client(number, ...words) {
    this.#spawn(`client ${words}`, "kvs-client", ["--addr", this.addr(number), ...words]);
  }

  /** Sends requests to a server until the end. */
  load(number, ...flags) {
    this.client(number, "bench", "--duration", "300", ...flags);
  }

  /** Runs lines at the prompt, and returns the output. */
  run(number, input) {
    return execFileSync(path.join(PROGRAMS, "kvs-client"), ["--addr", this.addr(number), "repl"], {
      input,
      env: {},
      stdio: "pipe",
    });
  }

  /** Runs a line in a shell that finds the programs, in the directory of the servers. */
  shell(line) {
    execFileSync("/bin/sh", ["-c", line], { cwd: this.#directory, env: { PATH: PROGRAMS }, stdio: "pipe" });
  }

  signal(number, signal) {
    this.#processes.get(number).kill(signal);
  }

  async kill(name) {
    const child = this.#processes.get(name);
    if (child.kill("SIGKILL")) await once(child, "exit");
  }

  /** Waits until the server's /status meets a condition, and returns it. */
  async until(number, holds = (status) => status.state === "ready" && !status.replication?.notReady) {
    for (const deadline = Date.now() + PATIENCE_MS; Date.now() < deadline;) {
      const status = await fetch(`${this.url(number)}status`).then(
        (response) => response.json(),
        () => undefined,
      );
      if (status && holds(status)) return status;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    throw new Error(`server ${number} never met ${holds}`);
  }

  /** Starts three members, and returns the number of their leader. */
  async startGroup(...flags) {
    const group = [0, 1, 2];
    for (const number of group) this.startMember(number, group, ...flags);
    for (const number of group) await this.until(number);
    const { replication } = await this.until(0, (status) => status.replication.leader);
    return group.map(this.peer).indexOf(replication.leader);
  }

  async close() {
    for (const name of this.#processes.keys()) await this.kill(name);
    fs.rmSync(this.#directory, { recursive: true });
  }
}

function launchBrowser() {
  const executablePath = execFileSync("sh", ["-c", "command -v chromium"], { encoding: "utf8" }).trim();
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"], timeout: PATIENCE_MS });
}

module.exports = { PATIENCE_MS, Servers, launchBrowser };
