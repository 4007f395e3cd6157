// express-session with connect-redis against kvs-server: session_express.js HOST PORT [PASSWORD]. Exits with an error
// if a check fails.
"use strict";

const assert = require("node:assert/strict");
// The package has only an entry for `import`, which ignores NODE_PATH.
const { RedisStore } = require(`${process.env.NODE_PATH}/connect-redis/dist/connect-redis.js`);
const express = require("express");
const session = require("express-session");
const { createClient } = require("redis");
const { expires, listen, run, url } = require("./common");

const lifetime = 2000;

function shop(client) {
  const app = express();
  const store = new RedisStore({ client, prefix: "shop:" });
  app.use(session({ store, secret: "s", resave: false, saveUninitialized: false, cookie: { maxAge: lifetime } }));
  app.post("/login/:name", (request, response) => {
    request.session.regenerate(() => {
      request.session.name = request.params.name;
      response.send("welcome");
    });
  });
  app.get("/name", (request, response) => response.send(request.session.name ?? "nobody"));
  app.post("/logout", (request, response) => request.session.destroy(() => response.send("bye")));
  return [app, store];
}

async function main() {
  const client = createClient({ url });
  client.on("error", (error) => assert.fail(error));
  await client.connect();
  const [app, store] = shop(client);
  const address = await listen(app);
  const login = async (name) => {
    const response = await fetch(`${address}/login/${name}`, { method: "POST" });
    return response.headers.get("set-cookie").split(";")[0];
  };
  const name = async (cookie) => (await fetch(`${address}/name`, { headers: { cookie } })).text();

  const [alice, bob] = [await login("alice"), await login("bob")];
  assert.deepEqual([await name(alice), await name(bob), await name("")], ["alice", "bob", "nobody"]);
  assert.deepEqual([(await store.ids()).length, await store.length()], [2, 2]);
  await fetch(`${address}/logout`, { method: "POST", headers: { cookie: bob } });
  assert.equal(await name(bob), "nobody", "the session outlives its logout");

  // Each request renews the lifetime, so the test asks the server whether the session has expired.
  const began = performance.now();
  assert.equal(await name(alice), "alice");
  await expires(async () => (await store.length()) === 1, began, lifetime);
  assert.equal(await name(alice), "nobody", "the session outlives its lifetime");
}

run(main, "connect-redis");
