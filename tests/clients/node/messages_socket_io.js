// Three socket.io nodes with the Redis adapter against kvs-server: messages_socket_io.js HOST PORT [PASSWORD]. Exits with
// an error if a check fails.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { createAdapter } = require("@socket.io/redis-adapter");
const { createClient } = require("redis");
const { Server } = require("socket.io");
const { io } = require("socket.io-client");
const { url, listen, run } = require("./common");

// Starts a node with one browser, which is in the room of its name.
async function startNode(name) {
  const [publisher, subscriber] = await Promise.all([1, 2].map(() => createClient({ url }).connect()));
  const http = createServer();
  const node = new Server(http, { adapter: createAdapter(publisher, subscriber, { requestsTimeout: 60_000 }) });
  node.on("connection", (socket) => socket.join(name));
  node.on("name", (respond) => respond(name));
  const browser = io(await listen(http), { transports: ["websocket"] });
  browser.on("vote", (respond) => respond(name));
  await once(browser, "connect");
  // The reply follows the confirmations of the adapter's subscriptions.
  await subscriber.ping();
  return { node, browser };
}

// The adapter waits for as many responses as PUBSUB NUMSUB counts, so a count that lags loses sockets without an error.
async function assertAllSocketsAreFetched(nodes) {
  const expected = nodes.map(({ browser }) => browser.id).sort();
  for (const sockets of await Promise.all(nodes.map(({ node }) => node.fetchSockets()))) {
    assert.deepEqual(sockets.map((socket) => socket.id).sort(), expected);
  }
}

run(async () => {
  const nodes = [];
  for (const name of ["east", "west", "north"]) {
    nodes.push(await startNode(name));
    await assertAllSocketsAreFetched(nodes);
  }
  const [east, west] = nodes;
  assert.equal(await east.node.of("/").adapter.serverCount(), 3);
  assert.deepEqual((await east.node.serverSideEmitWithAck("name")).sort(), ["north", "west"]);

  const received = { east: [], west: [] };
  east.browser.on("news", (news) => received.east.push(news));
  west.browser.on("news", (news) => received.west.push(news));
  const news = [...Array(200).keys(), Buffer.from([0, 255, 13, 10])];
  for (const item of news) east.node.to("west").emit("news", item);
  assert.deepEqual((await east.node.timeout(60_000).emitWithAck("vote")).sort(), ["east", "north", "west"]);
  assert.deepEqual(received, { east: [], west: news });

  west.node.in("east").disconnectSockets();
  assert.equal((await once(east.browser, "disconnect"))[0], "io server disconnect");
}, "@socket.io/redis-adapter");
