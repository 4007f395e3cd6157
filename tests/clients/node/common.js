// Shared code of the framework checks: their arguments (HOST PORT [PASSWORD]) and helper functions.
"use strict";

const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const { dependencies } = require("./package.json");

const [host, port, password = ""] = process.argv.slice(2);
const url = `redis://${password ? `:${password}@` : ""}${host}:${port}`;

// Waits until `remains` returns false. That must happen `ms` after `began`, which precedes the first request.
async function expires(remains, began, ms) {
  while (await remains()) {
    assert.ok(performance.now() - began < ms + 10_000, `the key still exists 10 s after its timeout of ${ms} ms`);
    await sleep(20);
  }
  const took = performance.now() - began;
  assert.ok(took > ms - 10, `the key expired after ${took} ms instead of ${ms} ms`);
}

async function eventually(what, holds) {
  for (const began = performance.now(); !(await holds()); await sleep(20)) {
    assert.ok(performance.now() - began < 60_000, `not within a minute: ${what}`);
  }
}

// Starts an Express application on a free port and returns its address.
async function listen(app) {
  const server = app.listen(0, "127.0.0.1");
  await require("node:events").once(server, "listening");
  return `http://127.0.0.1:${server.address().port}`;
}

function run(main, name) {
  main().then(
    () => {
      console.log(`${name} ${dependencies[name]}: all well`);
      process.exit(0);
    },
    (error) => {
      console.error(error);
      process.exit(1);
    },
  );
}

module.exports = { host, port, password, url, expires, eventually, listen, run };
