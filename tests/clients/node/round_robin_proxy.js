// Simulates a Service that gives each connection to the next member: round_robin_proxy.js HOST PORT... Prints its own
// port.
"use strict";

const net = require("node:net");

const [host, ...ports] = process.argv.slice(2);
const options = { allowHalfOpen: true, noDelay: true };
let accepted = 0;

const proxy = net.createServer(options, (client) => {
  const member = net.connect({ ...options, host, port: Number(ports[accepted++ % ports.length]) });
  // A Service passes on a reset. An orderly close in its place would confirm the client's job.
  client.on("error", () => member.resetAndDestroy()).pipe(member);
  member.on("error", () => client.destroy()).pipe(client);
});
proxy.listen(0, "127.0.0.1", () => console.log(String(proxy.address().port)));
