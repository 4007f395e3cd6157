// ioredis with the timeouts of docs/connect.md, behind silent_proxy.js: timeouts.js HOST PORT [PASSWORD].
"use strict";

const assert = require("node:assert/strict");
const Redis = require("ioredis");
const { url, eventually, run } = require("./common");

const connect = () => new Redis(url, { connectTimeout: 2000, socketTimeout: 10_000 }).on("error", () => {});

run(async () => {
  const store = connect();
  assert.equal(await store.incr("node:silence-1"), 2, "the write is not resent");
  assert.equal(await store.blpop("node:silence-2", 1), null);

  let received = false;
  store.on("message", () => (received = true));
  await store.subscribe("node:news");
  await store.ping("silence-3");
  const publisher = connect();
  await eventually("the subscriber receives a message", () => publisher.publish("node:news", "hello").then(() => received));
}, "ioredis");
