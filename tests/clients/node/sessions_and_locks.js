// Serves the Express example of docs/sessions-and-locks.md, and takes locks with redlock and the same options:
// sessions_and_locks.js EXAMPLE PORT. python/sessions_and_locks.py runs it.
"use strict";

const { setTimeout: sleep } = require("node:timers/promises");
const { default: Redlock } = require("redlock");

const [example, port] = process.argv.slice(2);
const { app, redis } = require(example);
const TTL_MS = 3_600_000;

app.get("/:action", ({ params: { action }, session }, response) => {
  if (action === "login") Object.assign(session, { name: "alice", visits: 0 });
  if (action === "visit" && session.name) session.visits += 1;
  response.send(`${session.name} ${session.visits}`);
});

const redlock = new Redlock([redis.duplicate()], { retryCount: 0 });
const inside = new Set();
app.get("/redlock/:name", async ({ params: { name } }, response) => {
  const lock = await redlock.acquire([name], TTL_MS).catch(() => null);
  if (!lock) return response.send("refused");
  if (inside.has(name)) return response.send(`${name} has two holders`);
  inside.add(name);
  await sleep(50);
  inside.delete(name);
  // A resent release finds no lock, and fails.
  await lock.release().catch(() => {});
  response.send("taken");
});

app.listen(Number(port), "127.0.0.1");
