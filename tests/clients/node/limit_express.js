// express-rate-limit with rate-limit-redis against kvs-server: limit_express.js HOST PORT [PASSWORD]. Exits with
// an error if a check fails.
"use strict";

const assert = require("node:assert/strict");
const express = require("express");
const { rateLimit } = require("express-rate-limit");
const { RedisStore } = require("rate-limit-redis");
const { createClient } = require("redis");
const { expires, listen, run, url } = require("./common");

const windowMs = 2000;

async function main() {
  const client = createClient({ url });
  client.on("error", (error) => assert.fail(error));
  await client.connect();
  const store = new RedisStore({ sendCommand: (...command) => client.sendCommand(command), prefix: "search:" });
  const app = express();
  const keyGenerator = (request) => request.get("user");
  app.use(rateLimit({ store, windowMs, limit: 5, keyGenerator, standardHeaders: "draft-6", legacyHeaders: false }));
  app.get("/", (_, response) => response.send("found"));
  const address = await listen(app);
  const searchAs = async (user) => {
    const response = await fetch(address, { headers: { user } });
    return [response.status, response.headers.get("ratelimit-remaining")];
  };

  const began = performance.now();
  const responses = [];
  for (let number = 0; number < 6; number += 1) {
    responses.push(await searchAs("alice"));
  }
  assert.deepEqual(responses, [
    [200, "4"],
    [200, "3"],
    [200, "2"],
    [200, "1"],
    [200, "0"],
    [429, "0"],
  ]);
  assert.deepEqual(await searchAs("bob"), [200, "4"], "two users share a limit");
  assert.equal((await store.get("alice")).totalHits, 6);
  await expires(async () => (await searchAs("alice"))[0] === 429, began, windowMs);
  assert.deepEqual(await searchAs("alice"), [200, "3"]);
  await store.decrement("alice");
  assert.deepEqual(await searchAs("alice"), [200, "3"], "decrement does not give a request back");
  await store.resetKey("alice");
  assert.deepEqual(await searchAs("alice"), [200, "4"], "resetKey keeps the counter");

  // After SCRIPT FLUSH or a restart of the server, the store loads its scripts again.
  await client.sendCommand(["SCRIPT", "FLUSH"]);
  assert.deepEqual(await searchAs("alice"), [200, "3"], "the store does not load its scripts again");
}

run(main, "rate-limit-redis");
